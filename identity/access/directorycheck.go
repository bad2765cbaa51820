package access

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"holdfast/identity/ldap"
	"holdfast/identity/policy"
)

// DirectoryCheck is the result of the steps of a sign-in, except for the password.
type DirectoryCheck struct {
	Servers []DirectoryServer `json:"servers"`
	// User is nil if the lookup failed.
	User *ldap.User `json:"user,omitempty"`
	// Name is the user's name in IAM.
	Name     string   `json:"name,omitempty"`
	Policies []Origin `json:"policies"`
	// Restrictions lists the policies of which only the Deny statements apply.
	Restrictions []Origin `json:"restrictions,omitempty"`
	// Warnings lists the problems that do not prevent a sign-in.
	Warnings []string `json:"warnings,omitempty"`
	// Error is the reason why the user cannot sign in, or "".
	Error string `json:"error,omitempty"`
}

// DirectoryServer is the result of connecting to a server as the lookup account.
type DirectoryServer struct {
	URL   string `json:"url"`
	Error string `json:"error,omitempty"`
}

// CheckDirectoryUser looks up a user by name or DN as a sign-in would. It changes nothing.
func (s *Store) CheckDirectoryUser(ctx context.Context, user string) (*DirectoryCheck, error) {
	if err := s.requireDirectory(); err != nil {
		return nil, err
	}
	check, unusable := &DirectoryCheck{Policies: []Origin{}}, s.cfg.Directory.Probe(ctx)
	for _, status := range s.cfg.Directory.Status() {
		server := DirectoryServer{URL: status.URL}
		if status.Err != nil {
			server.Error = status.Err.Error()
		}
		check.Servers = append(check.Servers, server)
	}
	if unusable != nil {
		check.Error = "No server is usable."
		return check, nil //nolint:nilerr // the check has succeeded
	}
	if !IsDirectoryName(user) {
		user = DirectoryPrefix + user
	}
	e, err := s.LookUpDirectoryEntity(ctx, User, user)
	if failure, ok := AsError(err); ok {
		check.Error = failure.Message
		return check, nil
	} else if err != nil {
		return nil, err
	}
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	check.User, check.Name = e.LDAP, e.Name
	for _, holder := range n.policyHolders(e) {
		for _, origin := range n.policyOrigins(holder) {
			check.Policies = append(check.Policies, origin)
		}
	}
	compare := func(a, b Origin) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Holder, b.Holder)) }
	slices.SortFunc(check.Policies, compare)
	check.Restrictions, check.Warnings = slices.SortedFunc(maps.Values(n.restrictionOrigins(e)), compare), n.checkWarnings(e)
	if e.LDAP.Inactive != "" {
		check.Error = "The user is inactive: " + e.LDAP.Inactive + "."
	} else if len(check.Policies) == 0 {
		check.Error = "No policy is attached to the user or to any of its groups."
	} else if failure, ok := AsError(s.checkDirectoryMove(ctx, n, e)); ok {
		check.Error = failure.Message
	}
	return check, nil
}

// checkWarnings returns the userWarnings, and the limitations that are too common for the status.
func (s *snapshot) checkWarnings(e *Entity) []string {
	warnings := s.userWarnings(e)
	all := difference(warnings[:], []string{""})
	if e.LDAP.Status == ldap.StatusAbsent {
		all = append(all, "the entry shows no account status, so a disabled account may not be detected: run this check for a disabled user")
	}
	if e.LDAP.UUID == "" || slices.Contains(e.LDAP.GroupUUIDs, "") {
		all = append(all, "the user or a group has no readable entryUUID, objectGUID or nsUniqueId, so renames and reused DNs cannot be detected")
	}
	if len(e.LDAP.Names) > 0 && !policy.IsPathSegment(e.LDAP.Names[0]) {
		all = append(all, "the name contains a slash, so ${ldap:username} and ${aws:username} grant no access to a prefix")
	}
	return all
}
