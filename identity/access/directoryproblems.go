package access

import (
	"fmt"
	"slices"

	"holdfast/identity/ldap"
)

// DirectoryProblems describes the failures of this node's directory servers and of the last refresh,
// and the records that need an administrator. It does not block.
func (s *Store) DirectoryProblems() (problems []string) {
	n := s.state.Load()
	if s.cfg.Directory == nil {
		if n != nil && slices.ContainsFunc(s.directoryEntities(n.snapshot, User), func(u *Entity) bool { return u.LDAP.Inactive == "" }) {
			return []string{"it has no --ldap-url, so it rejects the sessions and access keys of the cluster's LDAP users"}
		}
		return nil
	}
	for _, server := range s.cfg.Directory.Status() {
		if server.Err != nil {
			problems = append(problems, fmt.Sprintf("it cannot use the LDAP server %s: %v", server.URL, server.Err))
		}
	}
	if n != nil {
		problems = append(problems, s.directoryRecordProblems(n.snapshot)...)
	}
	s.directory.mu.Lock()
	defer s.directory.mu.Unlock()
	if s.directory.problem != "" {
		problems = append(problems, s.directory.problem)
	}
	return problems
}

// directoryRecordProblems returns one example of each kind of problem that the records have.
func (s *Store) directoryRecordProblems(n *snapshot) (problems []string) {
	if keys := collectRecords(n, tableKeys, n.tables[tableKeys].names, func(k *Key) bool { return k.Active && n.isOrphaned(k) }); len(keys) > 0 {
		problems = append(problems, fmt.Sprintf("the LDAP entries of %d access keys were replaced, for example for %s of %s: delete each key, or enable it as root if the person is the same",
			len(keys), keys[0].AccessKey, n.byID[keys[0].User].Name))
	}
	if groups := slices.DeleteFunc(s.directoryEntities(n, Group), func(g *Entity) bool { return !g.isMissing() || !g.hasOwnPolicies() }); len(groups) > 0 {
		problems = append(problems, fmt.Sprintf("the directory lacks %d of the groups that have policies, for example %s, so only their Deny statements apply: "+
			"detach the policies, and attach them to the new group if there is one", len(groups), groups[0].Name))
	}
	var counts [numUserWarnings]int
	var examples [numUserWarnings]string
	for _, u := range s.directoryEntities(n, User) {
		for i, warning := range n.userWarnings(u) {
			if warning != "" {
				counts[i], examples[i] = counts[i]+1, u.Name+", "+warning
			}
		}
	}
	for i, count := range counts {
		if count > 0 {
			problems = append(problems, fmt.Sprintf("for %d of the LDAP users, such as %s", count, examples[i]))
		}
	}
	return problems
}

func (e *Entity) hasOwnPolicies() bool { return len(e.Attached)+len(e.Inline) > 0 }

const numUserWarnings = 4

// userWarnings returns a description, or "", for each kind of problem that a directory user can have.
func (s *snapshot) userWarnings(e *Entity) (warnings [numUserWarnings]string) {
	u := e.LDAP
	if e.isMissing() {
		return warnings
	}
	if u.Status == ldap.StatusHidden {
		warnings[0] = "a disabled account cannot be detected, and would keep its sessions and keys: allow the lookup account to read userAccountControl"
	}
	if u.Incomplete != "" {
		warnings[1] = "the list of groups is incomplete, so the Deny statements of all groups apply: raise the server's limits, " +
			"or correct or narrow --ldap-group-base and --ldap-group-filter (" + u.Incomplete + ")"
	}
	if len(u.InvalidGroups) > 0 {
		warnings[2] = fmt.Sprintf("the group %.200q has an invalid DN, so it grants nothing, and the Deny statements of earlier groups stay: "+
			"rename it, or exclude it with --ldap-group-filter", u.InvalidGroups[0].DN)
	}
	for _, p := range s.predecessors(e) {
		if p.hasOwnPolicies() {
			warnings[3] = "only the Deny statements of the earlier user " + p.Name + " apply: attach the policies that are still needed, and delete the earlier user"
		}
	}
	return warnings
}
