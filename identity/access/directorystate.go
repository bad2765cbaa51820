package access

import (
	"cmp"
	"context"
	"slices"

	"holdfast/identity/ldap"
	"holdfast/internal/release"
)

// This file stores the state of a directory entry in its record. Nodes of release 0.5.0 would miss
// the Deny statements of a former name, a replaced record or an unconfirmed group. Below
// release.DirectoryUUIDs, records therefore keep their names, and the affected users are inactive.

// maxFormerNames limits the history of a record. The oldest name and the most recent names are kept.
const maxFormerNames = 32

// withDirectoryState returns the record that an entry owns, or nil, and a copy with the entry's state.
// left lists the groups that a user is known to have left.
func (s *Store) withDirectoryState(snap *snapshot, k Kind, u *ldap.User, left []ldap.Ref) (old, e *Entity) {
	state := *u
	e = &Entity{Kind: k, Account: s.root.Account.ID, Path: "/"}
	if state.Inactive == "" && (u.Incomplete != "" || len(u.InvalidGroups) > 0) && s.cfg.Level() < release.DirectoryUUIDs {
		state.Inactive = "some groups cannot be confirmed, and the upgrade of the cluster is not finished"
	}
	if old = snap.ownRecord(k, newEntryKey(u.Ref())); old != nil {
		e = old.clone()
		state.UUID, state.Former = cmp.Or(u.UUID, old.LDAP.UUID), formerNames(old, u)
		if len(state.Names) == 0 {
			state.Names = old.LDAP.Names
		}
		if state.Inactive != "" { // an administrator stays protected
			state.Groups, state.GroupUUIDs = old.LDAP.Groups, old.LDAP.GroupUUIDs
		}
		state.Unconfirmed = difference(snap.lostGroups(old.LDAP, &state), left)
	}
	e.Name, e.LDAP = DirectoryName(u.DN), &state
	e.compile(&s.cfg)
	if old == nil { // a user whose record could not follow a move keeps the restrictions of its groups
		state.Unconfirmed = nil
		for _, p := range snap.predecessors(e) {
			if !ldap.Conflict(p.LDAP.UUID, u.UUID) {
				state.Unconfirmed = append(state.Unconfirmed, difference(snap.lostGroups(p.LDAP, &state), left)...)
			}
		}
		e.compileDirectoryState()
	}
	return old, e
}

// formerNames returns the history of a record whose entry now has the state u.
func formerNames(old *Entity, u *ldap.User) []ldap.Alias {
	all, last := slices.Clone(old.LDAP.Former), ldap.Alias{DN: old.directoryRef().DN, Name: old.LDAP.Spelling("")}
	if renamed := last.Name != "" && len(u.Names) > 0 && last.Name != u.Names[0]; (renamed || last.DN != u.DN) && !slices.Contains(all, last) {
		all = append(all, last)
	}
	if len(all) > maxFormerNames {
		all = slices.Delete(all, 1, 2)
	}
	return all
}

// lostGroups returns the earlier groups of a user that the new state lacks and that can still matter,
// because they have a record, or because a condition may refer to their DN from before a rename.
func (s *snapshot) lostGroups(old, state *ldap.User) (lost []ldap.Ref) {
	for _, ref := range slices.Concat(old.Unconfirmed, old.GroupRefs()) {
		if _, kept := slices.BinarySearch(state.Groups, ref.DN); kept || slices.Contains(lost, ref) {
			continue
		}
		if state.HasGroupUUID(ref.UUID) || len(s.relatedGroups(newEntryKey(ref))) > 0 {
			lost = append(lost, ref)
		}
	}
	return lost
}

// confirmDepartures returns the lost groups that a user has certainly left: the lookup account can
// still find them and search their members, and they list the user under no former name. An error
// confirms nothing.
func (s *Store) confirmDepartures(ctx context.Context, snap *snapshot, u *ldap.User) (left []ldap.Ref) {
	lost := slices.DeleteFunc(slices.Clone(u.Unconfirmed), func(ref ldap.Ref) bool {
		g := snap.ownRecord(Group, newEntryKey(ref))
		return u.HasGroupUUID(ref.UUID) || g != nil && g.isMissing()
	})
	if len(lost) == 0 || u.Inactive != "" || u.Incomplete != "" || len(u.InvalidGroups) > 0 {
		return nil
	}
	aliases := slices.Clone(u.Former)
	for _, ref := range u.Unconfirmed {
		if u.HasGroupUUID(ref.UUID) { // the former DN of a group, which may be nested
			aliases = append(aliases, ldap.Alias{DN: ref.DN})
		}
	}
	var stale []string // not every directory updates the members of groups after a rename
	for _, alias := range aliases {
		member, err := s.cfg.Directory.LookUpMember(ctx, alias)
		if err != nil || member.Incomplete != "" {
			return nil
		}
		stale = append(stale, member.Groups...)
	}
	results, _ := s.cfg.Directory.LookUpGroups(ctx, lost...) // the results are valid up to the failure
	for i, r := range results {
		if r.User == nil || ldap.Conflict(r.User.UUID, lost[i].UUID) || slices.Contains(stale, r.User.DN) {
			continue
		}
		shown, err := s.cfg.Directory.ShowsMembers(ctx, r.User.DN, u)
		if err != nil {
			break
		}
		if shown {
			left = append(left, lost[i])
		}
	}
	return left
}

// difference returns the elements of a that are not in b.
func difference[T comparable](a, b []T) []T {
	return slices.DeleteFunc(slices.Clone(a), func(v T) bool { return slices.Contains(b, v) })
}

// previewDirectoryState is like withDirectoryState, but queries the directory for the groups that a
// user has left, and also returns them.
func (s *Store) previewDirectoryState(ctx context.Context, snap *snapshot, k Kind, u *ldap.User) (old, e *Entity, left []ldap.Ref) {
	old, e = s.withDirectoryState(snap, k, u, nil)
	if left = s.confirmDepartures(ctx, snap, e.LDAP); len(left) > 0 {
		old, e = s.withDirectoryState(snap, k, u, left)
	}
	return old, e, left
}

// saveDirectoryState creates or updates the record of an entry. The state comes from the directory, so
// the caller needs no privileges.
func (s *Store) saveDirectoryState(ctx context.Context, k Kind, u *ldap.User) (*Entity, error) {
	e, err := s.updateDirectoryState(ctx, k, u)
	if err != nil || e.ID != "" {
		return e, err
	}
	e, err = s.createEntity(AsRoot(ctx), *e)
	if failure, ok := AsError(err); ok && failure.Code == CodeAlreadyExists {
		// A concurrent sign-in may have created the record.
		if e, err = s.updateDirectoryState(ctx, k, u); err == nil && e.ID == "" {
			return nil, failure
		}
	}
	return e, err
}

// updateDirectoryState stores the state of an entry in the record that it owns, and marks any other
// record with its DN as replaced. The result has no ID if the entry owns no record.
func (s *Store) updateDirectoryState(ctx context.Context, k Kind, u *ldap.User) (*Entity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	old, e, left := s.previewDirectoryState(ctx, n, k, u)
	if old != nil && sameRecord(old.LDAP, e.LDAP) {
		return old, nil
	}
	if err := s.checkDirectoryMove(ctx, n, e); err != nil {
		return nil, err
	}
	err = s.transact(AsRoot(ctx), func(c *changeSet) error {
		old, e = s.withDirectoryState(c.snap, k, u, left)
		return s.putDirectoryRecord(c, old, e)
	})
	if err == nil && old != nil {
		s.logDirectoryChange(old, e)
	}
	for _, other := range n.findInDirectory(k, byDN, e.Name) {
		if err == nil && other.Name == e.Name && other.ID != e.ID {
			s.cfg.Logger.Info("another LDAP entry has taken over a DN", k.String(), e.Name, "replaced", other.ID)
		}
	}
	return e, err
}

// checkDirectoryMove returns an error if a record cannot take the name of moved, which is a result of
// withDirectoryState. A copy of an entry must not take over the record of the original.
func (s *Store) checkDirectoryMove(ctx context.Context, snap *snapshot, moved *Entity) error {
	old := snap.byID[moved.ID]
	if err := s.putDirectoryRecord(&changeSet{snap: snap}, old, moved); err != nil || old == nil || old.Name == moved.Name {
		return err
	}
	results, err := s.lookUpEntries(ctx, old.Kind, old.directoryRef())
	if err != nil {
		return newError(CodeUnavailable, "Cannot verify that %s has moved, because the LDAP directory is unavailable. Try again later.", moved.LDAP.DN)
	}
	if u := results[0].User; u != nil && u.UUID == old.LDAP.UUID && DirectoryName(u.DN) != moved.Name {
		return newError(CodeAccessDenied, "%s has the same UUID as another entry. Correct this in the directory.", moved.LDAP.DN)
	}
	return nil
}

func (s *Store) lookUpEntries(ctx context.Context, k Kind, refs ...ldap.Ref) ([]ldap.Result, error) {
	if k == Group {
		return s.cfg.Directory.LookUpGroups(ctx, refs...)
	}
	return s.cfg.Directory.LookUpUsers(ctx, refs...)
}

// putDirectoryRecord adds the changes that replace old with e. If old is nil, it only frees the name.
func (s *Store) putDirectoryRecord(c *changeSet, old, e *Entity) error {
	table, name := traits[e.Kind].table, documentName(e.Account, e.Name)
	r, taken := c.snap.tables[table].docs[name]
	other, _ := r.value.(*Entity)
	if taken && (other == nil || other.LDAP == nil) { // an unreadable record might deny anything
		return errAlreadyExists(e.Kind.String(), e.Name)
	}
	if other != old {
		if err := s.requireLevel(release.DirectoryUUIDs, "An LDAP entry that was renamed or replaced"); err != nil {
			return err
		}
	}
	if taken && other != old {
		replaced, state := other.clone(), *other.LDAP
		state.DN, state.Inactive, state.Tracked = replacedPrefix+other.ID+","+state.DN, reasonMissing, other.followsUUID()
		replaced.Name, replaced.LDAP = DirectoryName(state.DN), &state
		c.put(table, documentName(e.Account, replaced.Name), replaced)
	}
	switch {
	case old != nil:
		if old != other {
			c.delete(table, documentName(old.Account, old.Name))
		}
		c.put(table, name, e)
	case taken:
		c.delete(table, name)
	}
	return nil
}

// editDirectoryState changes the stored state of a record, unless the state has changed since old was
// read.
func (s *Store) editDirectoryState(ctx context.Context, old *Entity, edit func(*ldap.User)) error {
	state := *old.LDAP
	if edit(&state); sameRecord(old.LDAP, &state) {
		return nil
	}
	return s.transact(AsRoot(ctx), func(c *changeSet) error {
		if e := c.snap.byID[old.ID]; e != nil && sameRecord(e.LDAP, old.LDAP) {
			e = e.clone()
			e.LDAP = &state
			c.put(traits[e.Kind].table, documentName(e.Account, e.Name), e)
			s.logDirectoryChange(old, e)
		}
		return nil
	})
}

// logDirectoryChange writes the only record of a change that comes from the directory.
func (s *Store) logDirectoryChange(old, e *Entity) {
	s.cfg.Logger.Info("an LDAP "+e.Kind.String()+" has changed in the directory", e.Kind.String(), e.Name, "was", old.Name, "inactive", e.LDAP.Inactive,
		"joined", difference(e.LDAP.Groups, old.LDAP.Groups), "left", difference(old.LDAP.Groups, e.LDAP.Groups))
}
