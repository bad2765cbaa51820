package access

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/identity/ldap"
	"holdfast/identity/policy"
)

// The users and groups of an LDAP directory are ordinary entities of the first account, so policies,
// access keys and the protection of administrators apply to them unchanged. Such an entity is named
// DirectoryPrefix followed by the key of its DN. It is created when it first signs in or receives a
// policy, and is renamed with its entry (directorymatch.go). A record holds the last known state in
// the directory, which directorysync.go keeps current. Authorizing a request therefore never waits for
// the directory.

// DirectoryPrefix starts the name of each directory user and group. IAM names cannot contain a colon,
// so older releases reject these entities in an import.
const DirectoryPrefix = "ldap:"

// IsDirectoryName reports whether name refers to a directory user or group.
func IsDirectoryName(name string) bool {
	return len(name) >= len(DirectoryPrefix) && strings.EqualFold(name[:len(DirectoryPrefix)], DirectoryPrefix)
}

// DirectoryName returns the name of the entity with the given DN. If dn is not a DN, it returns
// DirectoryPrefix followed by dn.
func DirectoryName(dn string) string {
	if key, err := ldap.Key(dn); err == nil {
		dn = key
	}
	return DirectoryPrefix + dn
}

// DirectoryKey holds the properties of an access key that apply only to a directory user.
type DirectoryKey struct {
	// Username is the spelling of the user's name that policies see for this key. MinIO uses the
	// spelling with which the user signed in, so an imported key must keep it. See also Config.TypedNames.
	Username string `json:"ldap_username,omitempty"`
	// UUID identifies the entry for which the key was created. If the user's DN passes to another
	// entry, the key is inactive until root enables it.
	UUID string `json:"ldap_uuid,omitempty"`
	// NoAdmin withholds the user's administrative policies from the key. It is set unless root or the
	// user created the key, because the directory can promote a user without involving root.
	NoAdmin bool `json:"no_admin,omitempty"`
}

// newDirectoryKey completes the properties of a key that the caller in ctx creates for owner, who is
// nil for a root user.
func newDirectoryKey(ctx context.Context, owner *Entity, k DirectoryKey) DirectoryKey {
	if owner == nil || owner.LDAP == nil {
		return DirectoryKey{}
	}
	who, _ := ctx.Value(callerKey{}).(caller)
	if who.signIn != nil && who.signIn.User == owner.ID {
		return DirectoryKey{Username: who.signIn.Name, UUID: who.signIn.UUID}
	}
	return DirectoryKey{Username: k.Username, UUID: owner.LDAP.UUID, NoAdmin: k.NoAdmin || !who.root}
}

// directorySession binds a session to the directory user from whom it is derived.
type directorySession struct {
	User string `json:"user"`           // unique ID
	UUID string `json:"uuid,omitempty"` // see ldap.User
	Name string `json:"name,omitempty"` // the name as it was typed; see Config.TypedNames
}

// directoryEntity returns the directory entity with the given name. A user can also be specified as
// DirectoryPrefix followed by the user's main name. A former DN is accepted until another record has it.
func (s *snapshot) directoryEntity(account string, kind Kind, name string) (*Entity, error) {
	text := name[len(DirectoryPrefix):]
	if e, ok := s.tables[traits[kind].table].docs[documentName(account, DirectoryName(text))].value.(*Entity); ok {
		return e, nil
	}
	matches := s.formerOwners(kind, DirectoryName(text))
	if _, notDN := ldap.Key(text); notDN != nil {
		matches = s.findInDirectory(kind, byName, ldap.Fold(text))
	}
	if present := slices.DeleteFunc(slices.Clone(matches), (*Entity).isMissing); len(present) > 0 {
		matches = present
	}
	switch {
	case len(matches) == 0 || matches[0].Account != account:
		return nil, errNotFound(kind.String(), name)
	case len(matches) > 1:
		return nil, &Error{Code: CodeNoSuchEntity, Missing: kind.String(),
			Message: fmt.Sprintf("The name %s is ambiguous. Specify a full name, such as %s or %s.", name, matches[0].Name, matches[1].Name)}
	}
	return matches[0], nil
}

// groupIDs returns the IDs of a user's groups. For a directory user, it omits the groups that have no
// record, and returns "" for each unreadable record.
func (s *snapshot) groupIDs(e *Entity) []string {
	ids := slices.Clip(e.Groups)
	for _, group := range e.directoryGroups {
		if r, exists := s.tables[tableGroups].docs[documentName(e.Account, group.name)]; exists && r.value == nil {
			ids = append(ids, "")
		} else if g := s.grantingGroup(group); g != nil {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// isSuspended reports whether e is a directory user who has no access. Without a configured
// directory, nothing would revoke the access of a user who has left.
func (s *snapshot) isSuspended(e *Entity) bool {
	return e.LDAP != nil && (e.LDAP.Inactive != "" || !s.hasDirectory)
}

// isDirectorySessionValid reports whether the directory user from whom a session is derived is still
// active, and still the same person.
func (s *snapshot) isDirectorySessionValid(d *directorySession) bool {
	e := s.byID[d.User]
	return e != nil && e.LDAP != nil && !s.isSuspended(e) && e.LDAP.UUID == d.UUID
}

// isOrphaned reports whether k was created for an entry whose DN has passed to another entry. Release
// 0.5.0 gave the record to the new entry.
func (s *snapshot) isOrphaned(k *Key) bool {
	e := s.byID[k.User]
	return e != nil && e.LDAP != nil && (e.isReplaced() || k.UUID != "" && e.LDAP.UUID != k.UUID)
}

// withEffectiveStatus returns k, or an inactive copy if k is orphaned.
func (s *snapshot) withEffectiveStatus(k *Key) *Key {
	if !s.isOrphaned(k) {
		return k
	}
	inactive := *k
	inactive.Active = false
	return &inactive
}

// setDirectoryUser adds the condition keys of a directory user to the user's identity. Policies see
// spelling if it is one of the user's names.
func (s *snapshot) setDirectoryUser(i *Identity, e *Entity, spelling string) {
	name := e.LDAP.Spelling(spelling)
	tags := map[string][]string{"ldap:user": {e.LDAP.DN}, "ldap:username": {name}}
	if len(e.LDAP.Groups) > 0 {
		tags["ldap:groups"] = e.LDAP.Groups
	}
	i.Caveats = newCaveats(tags)
	if i.Caveats.Former = s.formerValues(e); e.LDAP.Incomplete != "" {
		i.Caveats.Partial = "ldap:groups"
	}
	maps.Copy(tags, tagConditionKeys(principalTag, e.Tags))
	i.Tags, i.directory = tags, &directorySession{User: e.ID, UUID: e.LDAP.UUID}
	// As in MinIO, aws:username is the same as ldap:username, unless that would expose the data of a
	// local user.
	if _, taken := s.tables[tableUsers].docs[documentName(e.Account, name)]; !taken {
		i.Username = name
	}
	if !policy.IsPathSegment(cmp.Or(i.Username, i.Name)) {
		i.Caveats.Unsafe = append(i.Caveats.Unsafe, "aws:username")
	}
}

// applyDirectoryKey restricts a directory user's identity to the properties of an access key.
func (s *snapshot) applyDirectoryKey(i *Identity, k *Key) {
	if e := s.byID[k.User]; e != nil && e.LDAP != nil {
		s.setDirectoryUser(i, e, k.Username)
	}
	if k.NoAdmin {
		grants := s.adminGrants(i.Policies)
		i.Policies, i.adminGrants = slices.DeleteFunc(i.Policies, func(p *policy.Policy) bool { return slices.Contains(grants, p) }), nil
	}
}

// IsDirectorySignIn reports whether the identity is a session that a directory user obtained with a
// password.
func (i *Identity) IsDirectorySignIn() bool { return i.claims != nil && i.claims.isDirectorySignIn() }

func (c *claims) isDirectorySignIn() bool {
	return c.Directory != nil && c.Directory.User == c.Entity && c.ParentKey == ""
}

// MayManageOwnKeys reports whether the identity may perform an IAM operation, such as
// "CreateAccessKey", on itself without a policy that allows it. This applies to a directory user who has
// signed in, unless a policy denies the operation. It does not apply to the user's access keys, so that
// a leaked key cannot create others.
func (i *Identity) MayManageOwnKeys(operation string, keys map[string][]string, now time.Time) bool {
	adminAction := policy.OwnKeyAction("iam:" + operation)
	if adminAction == "" || !i.IsDirectorySignIn() || !i.hasGrants || len(i.Session) > 0 {
		return false
	}
	all := map[string][]string{}
	maps.Copy(all, keys)
	maps.Copy(all, i.Tags)
	r := policy.Request{Action: "iam:" + operation, Resource: policy.Resource{ARN: i.ARN}, Principal: i.Principal, Keys: all, Time: now}
	return policy.Evaluate(&r, &policy.Policies{Identity: i.Policies}).Effect != policy.ExplicitDeny &&
		i.AuthorizeAdmin(adminAction, keys, now).Effect != policy.ExplicitDeny
}

// isEscapedDirectoryName reports whether text is the name of a directory user as it appears in an ARN.
// No other user name has both a percent sign and an equals sign.
func isEscapedDirectoryName(text string) bool {
	return strings.HasPrefix(text, escapeName(DirectoryPrefix)) && strings.Contains(text, "=")
}
