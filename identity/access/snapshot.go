package access

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"holdfast/identity/policy"
	"holdfast/proto/metapb"
)

// record is a cached, decoded document.
type record struct {
	revision uint64
	value    any // nil if the document is unreadable
}

type table struct {
	revision uint64 // revision of the collection when its first page was read
	docs     map[string]record
	names    []string // sorted keys of docs
}

// withChanges returns a copy of the table at the given revision, with changes applied.
func (t table) withChanges(changes []*metapb.DocumentChange, revision uint64, decode func(name string, value []byte) any) table {
	next := table{revision: revision, docs: maps.Clone(t.docs), names: slices.Clone(t.names)}
	for _, c := range changes {
		i, exists := slices.BinarySearch(next.names, c.Name)
		switch {
		case len(c.Value) > 0:
			next.docs[c.Name] = record{revision, decode(c.Name, c.Value)}
			if !exists {
				next.names = slices.Insert(next.names, i, c.Name)
			}
		case exists:
			delete(next.docs, c.Name)
			next.names = slices.Delete(next.names, i, i+1)
		}
	}
	return next
}

// namesInAccount returns the sorted names of the account's documents.
func (t table) namesInAccount(account string) []string {
	begin, _ := slices.BinarySearch(t.names, account+"/")
	end, _ := slices.BinarySearch(t.names, account+"0") // '0' follows '/' in ASCII
	return t.names[begin:end]
}

// snapshot holds all IAM data at one point in time. It is immutable except for its lazily filled
// caches.
type snapshot struct {
	changeRevision uint64 // revision of changesCollection
	tables         [numTables]table

	accounts           map[string]*Account // by ID and by canonical ID
	emails             map[string]*Account
	byID               map[string]*Entity
	canned             map[string]*ManagedPolicy // by ARN
	hasUnreadableGroup map[string]bool           // by account ID
	byKey              sync.Map                  // cache from access key to *Identity
	attachmentCounts   sync.Map                  // cache from account ID to map[Attachment]int
}

// buildIndexes builds the snapshot's lookup maps from its tables.
func (s *Store) buildIndexes(n *snapshot) {
	n.accounts, n.emails, n.byID, n.canned = map[string]*Account{}, map[string]*Account{}, map[string]*Entity{}, s.canned
	add := func(a *Account) {
		n.accounts[a.ID], n.accounts[a.Canonical] = a, a
		if a.Email != "" {
			n.emails[strings.ToLower(a.Email)] = a
		}
	}
	for _, r := range n.tables[tableAccounts].docs {
		if d, ok := r.value.(*accountDoc); ok {
			add(&Account{ID: d.ID, Canonical: d.Canonical, Name: d.Name, Email: d.Email, Created: d.Created, Disabled: d.Disabled})
		}
	}
	root := s.root.Account
	add(&root)
	n.hasUnreadableGroup = map[string]bool{}
	for name, r := range n.tables[tableGroups].docs {
		if account, _, ok := strings.Cut(name, "/"); ok && r.value == nil {
			n.hasUnreadableGroup[account] = true
		}
	}
	for _, k := range traits {
		for _, r := range n.tables[k.table].docs {
			if e, ok := r.value.(*Entity); ok {
				n.byID[e.ID] = e
			}
		}
	}
}

func (n *snapshot) entity(account string, kind Kind, name string) (*Entity, error) {
	if e, ok := n.tables[traits[kind].table].docs[documentName(account, name)].value.(*Entity); ok {
		return e, nil
	}
	return nil, errNotFound(kind.String(), name)
}

// managedPolicy returns the policy with the given ARN, which must be built in or belong to the
// account.
func (n *snapshot) managedPolicy(account, arn string) (*ManagedPolicy, error) {
	if m, ok := n.canned[arn]; ok {
		return m, nil
	}
	owner, kind, name, ok := ParseARN(arn)
	if !ok || kind != "policy" {
		return nil, newError(CodeValidation, "Invalid ARN:  Could not be parsed!")
	}
	if m, ok := n.tables[tablePolicies].docs[documentName(owner, name)].value.(*ManagedPolicy); ok && owner == account && m.ARN() == arn {
		return m, nil
	}
	return nil, newError(CodeNoSuchEntity, "Policy %s does not exist or is not attachable.", arn)
}

// attachedPolicies returns the compiled policies for a list of attachments. Deleted policies are
// skipped.
func (n *snapshot) attachedPolicies(account string, list []Attachment) []*policy.Policy {
	var all []*policy.Policy
	for _, a := range list {
		_, _, name, _ := ParseARN(a.ARN)
		if m, err := n.managedPolicy(account, a.ARN); err == nil && m.ID == a.ID {
			all = append(all, m.compiled)
		} else if r, exists := n.tables[tablePolicies].docs[documentName(account, name)]; exists && r.value == nil {
			all = append(all, policy.DenyAll(policy.Identity, name)) // an unreadable policy might deny anything
		}
	}
	return all
}

// effectivePolicies returns all policies that apply to an entity, including the policies of a
// user's groups.
func (n *snapshot) effectivePolicies(e *Entity) []*policy.Policy {
	all := append(slices.Clone(e.inlinePolicies), n.attachedPolicies(e.Account, e.Attached)...)
	for _, id := range e.Groups {
		if g := n.byID[id]; g != nil && g.Kind == Group && g.Account == e.Account {
			all = append(append(all, g.inlinePolicies...), n.attachedPolicies(g.Account, g.Attached)...)
		} else if g == nil && n.hasUnreadableGroup[e.Account] {
			all = append(all, policy.DenyAll(policy.Identity, "group"))
		}
	}
	return all
}

// enabledAccount returns the account with the given ID, and reports whether it exists and is
// enabled.
func (n *snapshot) enabledAccount(id string) (*Account, bool) {
	a, ok := n.accounts[id]
	return a, ok && !a.Disabled
}

// rootIdentity returns the identity of an account's root user.
func rootIdentity(a *Account, u *keyUsage) *Identity {
	return &Identity{
		Principal: policy.Principal{Type: policy.Root, Account: a.ID, CanonicalID: a.Canonical, ARN: RootARN(a.ID), ID: a.ID},
		Account:   *a, usage: u,
	}
}

// userIdentity returns the identity of a user.
func (n *snapshot) userIdentity(a *Account, e *Entity, u *keyUsage) *Identity {
	return &Identity{
		Principal: policy.Principal{Type: policy.User, Account: a.ID, CanonicalID: a.Canonical, ARN: e.ARN(), Name: e.Name, ID: e.ID},
		Account:   *a, Policies: n.effectivePolicies(e), Tags: tagConditionKeys(principalTag, e.Tags), usage: u,
	}
}

// keyIdentity returns the identity of the key's owner, or nil if the owner is deleted or its
// account is disabled.
func (n *snapshot) keyIdentity(k *Key) *Identity {
	if i, ok := n.byKey.Load(k.AccessKey); ok {
		return i.(*Identity)
	}
	i := n.newIdentity(k.Account, k.User, k.usage)
	if i != nil {
		i.secretMAC, i.Session, i.Ends = k.secretMAC, k.limits, k.Expires
		i.key = k
	}
	n.byKey.Store(k.AccessKey, i)
	return i
}

func (n *snapshot) newIdentity(account, user string, u *keyUsage) *Identity {
	a, ok := n.enabledAccount(account)
	if !ok {
		return nil
	}
	if user == "" {
		return rootIdentity(a, u)
	}
	e := n.byID[user]
	if e == nil || e.Kind != User || e.Account != account {
		return nil
	}
	return n.userIdentity(a, e, u)
}

// listInAccount returns the account's records in a table for which the match function returns true,
// sorted by case-insensitive name.
func listInAccount[T any](n *snapshot, table int, account string, match func(T) bool) []T {
	return collectRecords(n, table, n.tables[table].namesInAccount(account), match)
}

// listAll returns a table's records for all accounts, sorted by document name.
func listAll[T any](n *snapshot, table int) []T {
	return collectRecords(n, table, n.tables[table].names, matchAll[T])
}

func collectRecords[T any](n *snapshot, table int, names []string, match func(T) bool) []T {
	out := make([]T, 0, len(names))
	for _, name := range names {
		if v, ok := n.tables[table].docs[name].value.(T); ok && match(v) {
			out = append(out, v)
		}
	}
	return out
}
