package access

import (
	"slices"
	"strings"

	"holdfast/identity/ldap"
	"holdfast/identity/policy"
)

// This file matches directory entries to records. An entry owns at most one record, which is found by
// UUID, or by DN if a UUID is unknown. Only that record grants access. Any other record that may have
// been meant for the entry contributes its Deny statements, until an administrator removes them.

const (
	// reasonMissing is the stored value of ldap.User.Inactive for a record without an entry.
	reasonMissing = "the directory has no such user"
	// replacedPrefix starts the DN of a record whose real DN has passed to another entry. The record's
	// ID, a comma and the real DN follow. The result is a valid DN that no directory has.
	replacedPrefix = "replaced="
)

func (e *Entity) isMissing() bool { return e.LDAP.Inactive == reasonMissing }

// followsUUID reports whether the record can move with its entry. A record that lost its entry under
// release 0.5.0 cannot, because the upgrade would revive its keys and policies.
func (e *Entity) followsUUID() bool { return e.LDAP.UUID != "" && (!e.isMissing() || e.LDAP.Tracked) }

func (e *Entity) isReplaced() bool {
	return e.LDAP != nil && strings.HasPrefix(e.LDAP.DN, replacedPrefix)
}

// directoryRef returns the last known DN and the UUID of the record's entry.
func (e *Entity) directoryRef() ldap.Ref {
	ref := e.LDAP.Ref()
	if e.isReplaced() {
		_, ref.DN, _ = strings.Cut(ref.DN, ",")
	}
	return ref
}

// directoryIndex maps a property to the directory entities that have it, in the order of their names.
type directoryIndex map[directoryProperty][]*Entity

type directoryProperty struct {
	kind  Kind
	field directoryField
	value string
}

type directoryField int

const (
	byUUID     directoryField = iota
	byDN                      // DirectoryName of directoryRef
	byFormerDN                // DirectoryName of each former DN
	byName                    // the folded main name
	byRDN                     // only for records that have neither a UUID nor a name
)

func (s *snapshot) buildDirectoryIndex() directoryIndex {
	index := directoryIndex{}
	for _, e := range slices.Concat(listAll[*Entity](s, tableUsers), listAll[*Entity](s, tableGroups)) {
		for _, p := range e.directoryProperties {
			index[p] = append(index[p], e)
		}
	}
	return index
}

// compileDirectoryState derives the values by which a directory entity and its groups are matched, so
// that requests need not parse DNs.
func (e *Entity) compileDirectoryState() {
	if e.directoryProperties, e.directoryGroups, e.unconfirmedGroups = nil, nil, nil; e.LDAP == nil {
		return
	}
	add := func(field directoryField, value string) {
		if p := (directoryProperty{e.Kind, field, value}); value != "" && !slices.Contains(e.directoryProperties, p) {
			e.directoryProperties = append(e.directoryProperties, p)
		}
	}
	name := DirectoryName(e.directoryRef().DN)
	add(byUUID, e.LDAP.UUID)
	add(byDN, name)
	add(byName, ldap.Fold(e.LDAP.Spelling("")))
	for _, former := range e.LDAP.Former {
		add(byFormerDN, DirectoryName(former.DN))
	}
	if e.LDAP.UUID == "" && len(e.LDAP.Names) == 0 {
		add(byRDN, ldap.FirstRDN(name))
	}
	for _, ref := range e.LDAP.GroupRefs() {
		e.directoryGroups = append(e.directoryGroups, newEntryKey(ref))
	}
	for _, ref := range slices.Concat(e.LDAP.Unconfirmed, e.LDAP.InvalidGroups) {
		e.unconfirmedGroups = append(e.unconfirmedGroups, newEntryKey(ref))
	}
}

// entryKey is an ldap.Ref with a DirectoryName instead of a DN.
type entryKey struct{ name, uuid string }

func newEntryKey(ref ldap.Ref) entryKey { return entryKey{DirectoryName(ref.DN), ref.UUID} }

// findInDirectory returns the records with a property. The caller must not modify the result.
func (s *snapshot) findInDirectory(k Kind, field directoryField, value string) []*Entity {
	return s.directoryIndex()[directoryProperty{k, field, value}]
}

// ownRecord returns the record that an entry owns, or nil.
func (s *snapshot) ownRecord(k Kind, entry entryKey) (own *Entity) {
	for _, e := range s.findInDirectory(k, byDN, entry.name) {
		if e.Name == entry.name && !ldap.Conflict(e.LDAP.UUID, entry.uuid) {
			own = e
		}
	}
	if own == nil || own.LDAP.UUID == "" {
		same := s.findInDirectory(k, byUUID, entry.uuid)
		if i := slices.IndexFunc(same, (*Entity).followsUUID); i >= 0 {
			return same[i]
		}
	}
	return own
}

// grantingGroup returns the record whose policies the members of a group get, or nil. A UUID alone is
// not sufficient, because the rename has not been verified.
func (s *snapshot) grantingGroup(group entryKey) *Entity {
	g := s.ownRecord(Group, group)
	if g != nil && (g.Name == group.name || slices.Contains(s.findInDirectory(Group, byFormerDN, group.name), g)) {
		return g
	}
	return nil
}

// relatedGroups returns all records that may have been meant for a group.
func (s *snapshot) relatedGroups(group entryKey) []*Entity {
	all := slices.Concat(s.findInDirectory(Group, byUUID, group.uuid), s.findInDirectory(Group, byDN, group.name))
	if group.uuid == "" {
		all = append(all, s.findInDirectory(Group, byFormerDN, group.name)...)
	}
	if g := s.ownRecord(Group, group); g != nil {
		all = append(all, s.predecessors(g)...)
	}
	for _, g := range s.findInDirectory(Group, byRDN, ldap.FirstRDN(group.name)) {
		if g.isMissing() { // it may have moved
			all = append(all, g)
		}
	}
	return all
}

// predecessors returns the other records that may have been meant for the entry of e.
func (s *snapshot) predecessors(e *Entity) (all []*Entity) {
	add := func(field directoryField, value string, applies func(*Entity) bool) {
		for _, other := range s.findInDirectory(e.Kind, field, value) {
			if other.ID != e.ID && applies(other) && !slices.Contains(all, other) {
				all = append(all, other)
			}
		}
	}
	for _, p := range e.directoryProperties {
		switch p.field {
		case byUUID, byDN:
			add(p.field, p.value, matchAll)
		case byFormerDN:
			add(byDN, p.value, (*Entity).isMissing)
		case byName:
			add(byName, p.value, func(other *Entity) bool { return !ldap.Conflict(other.LDAP.UUID, e.LDAP.UUID) })
		}
	}
	add(byRDN, ldap.FirstRDN(e.Name), (*Entity).isMissing)
	return all
}

// restrictingHolders returns the records of which only the Deny statements apply to a directory user.
func (s *snapshot) restrictingHolders(e *Entity) []*Entity {
	if e.LDAP == nil {
		return nil
	}
	all := s.predecessors(e)
	if e.LDAP.Incomplete != "" { // the user could be in any group
		all = append(all, listInAccount(s, tableGroups, e.Account, func(g *Entity) bool { return g.LDAP != nil })...)
	}
	for _, group := range slices.Concat(e.directoryGroups, e.unconfirmedGroups) {
		all = append(all, s.relatedGroups(group)...)
	}
	skip := map[string]bool{}
	for _, id := range s.groupIDs(e) {
		skip[id] = true
	}
	return slices.DeleteFunc(all, func(holder *Entity) (seen bool) {
		seen, skip[holder.ID] = skip[holder.ID], true
		return seen
	})
}

// denials returns the Deny statements of p as a policy, or nil. It always returns the same pointer.
func (s *snapshot) denials(p *policy.Policy) *policy.Policy {
	cached, ok := s.denialsByPolicy.Load(p)
	if !ok {
		cached, _ = s.denialsByPolicy.LoadOrStore(p, p.Denials())
	}
	return cached.(*policy.Policy)
}

// restrictions returns the Deny statements of a user's restrictingHolders.
func (s *snapshot) restrictions(e *Entity) (all []*policy.Policy) {
	for _, holder := range s.restrictingHolders(e) {
		for _, p := range slices.Concat(holder.inlinePolicies, s.attachedPolicies(holder.Account, holder.Attached)) {
			if denials := s.denials(p); denials != nil {
				all = append(all, denials)
			}
		}
	}
	if e.LDAP != nil && s.hasUnreadableGroup[e.Account] && (e.LDAP.Incomplete != "" || len(e.unconfirmedGroups) > 0) {
		all = append(all, policy.DenyAll(policy.Identity, "group"))
	}
	return all
}

// restrictionOrigins returns the origins of a user's restrictions.
func (s *snapshot) restrictionOrigins(e *Entity) map[*policy.Policy]Origin {
	origins := map[*policy.Policy]Origin{}
	for _, holder := range s.restrictingHolders(e) {
		for p, origin := range s.policyOrigins(holder) {
			if denials := s.denials(p); denials != nil {
				origins[denials] = origin
			}
		}
	}
	return origins
}

// formerValues returns the value of policy.Caveats.Former for a directory user.
func (s *snapshot) formerValues(e *Entity) map[string][]string {
	values := map[string][]string{}
	add := func(key, value string) { values[key] = append(values[key], value) }
	aliases := slices.Clone(e.LDAP.Former)
	for _, p := range s.predecessors(e) {
		add("aws:userid", p.ID)
		aliases = append(aliases, ldap.Alias{DN: p.directoryRef().DN, Name: p.LDAP.Spelling("")})
	}
	for _, a := range aliases {
		add("ldap:user", a.DN)
		add("ldap:username", a.Name)
		add("aws:username", a.Name)
		add("aws:principalarn", ARN(e.Account, User.String(), e.Path, DirectoryName(a.DN)))
	}
	for _, group := range slices.Concat(e.LDAP.Unconfirmed, e.LDAP.InvalidGroups) {
		add("ldap:groups", group.DN)
	}
	for _, group := range e.directoryGroups {
		for _, g := range s.findInDirectory(Group, byUUID, group.uuid) {
			if g.Name != group.name {
				add("ldap:groups", g.directoryRef().DN)
			}
			for _, a := range g.LDAP.Former {
				add("ldap:groups", a.DN)
			}
		}
	}
	return values
}

// formerOwners returns the records that had the given name before they were renamed or replaced.
func (s *snapshot) formerOwners(k Kind, name string) (all []*Entity) {
	for _, e := range slices.Concat(s.findInDirectory(k, byDN, name), s.findInDirectory(k, byFormerDN, name)) {
		if e.Name != name && !slices.Contains(all, e) {
			all = append(all, e)
		}
	}
	return all
}
