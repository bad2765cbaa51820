package access

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"holdfast/identity/ldap"
	"holdfast/identity/policy"
	"holdfast/proto/metapb"
)

// record is a cached, decoded document.
type record struct {
	revision uint64
	checksum [sha256.Size]byte // of the encoded document
	value    any               // nil if the document is unreadable
}

type table struct {
	revision uint64 // revision of the collection when its first page was read
	docs     map[string]record
	names    []string // sorted keys of docs
}

// withChanges returns a copy of the table with the changes applied and its revision set to the
// given value.
func (t table) withChanges(changes []*metapb.DocumentChange, revision uint64, decode func(name string, value []byte) any) table {
	next := table{revision: revision, docs: maps.Clone(t.docs), names: slices.Clone(t.names)}
	for _, c := range changes {
		i, exists := slices.BinarySearch(next.names, c.Name)
		switch {
		case len(c.Value) > 0:
			next.docs[c.Name] = record{revision, sha256.Sum256(c.Value), decode(c.Name, c.Value)}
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
	term           uint64 // term of the system group in which the tables were read
	tags           tableTags
	tables         [numTables]table

	accounts           map[string]*Account // by ID and by canonical ID
	emails             map[string]*Account
	byID               map[string]*Entity
	canned             map[string]*ManagedPolicy // by ARN
	adminPolicies      []*ManagedPolicy
	protected          func() protectedRecords // computed on first use
	directoryIndex     func() directoryIndex   // computed on first use
	denialsByPolicy    sync.Map                // cache for denials
	hasDirectory       bool                    // see Config.Directory
	rootNames          map[string]string       // MinIO's aws:username for root users, by account ID
	hasUnreadableGroup map[string]bool         // by account ID
	byKey              sync.Map                // cache from access key to *Identity
	attachmentCounts   sync.Map                // cache from account ID to map[Attachment]int
}

// buildIndexes builds the snapshot's lookup maps from its tables.
func (s *Store) buildIndexes(snap *snapshot) {
	snap.accounts, snap.emails, snap.byID, snap.canned = map[string]*Account{}, map[string]*Account{}, map[string]*Entity{}, s.canned
	snap.adminPolicies, snap.protected = s.adminPolicies, sync.OnceValue(snap.findProtectedRecords)
	snap.hasDirectory, snap.directoryIndex = s.cfg.Directory != nil, sync.OnceValue(snap.buildDirectoryIndex)
	add := func(a *Account) {
		snap.accounts[a.ID], snap.accounts[a.Canonical] = a, a
		if a.Email != "" {
			snap.emails[strings.ToLower(a.Email)] = a
		}
	}
	for _, r := range snap.tables[tableAccounts].docs {
		if d, ok := r.value.(*accountDoc); ok {
			add(&Account{ID: d.ID, Canonical: d.Canonical, Name: d.Name, Email: d.Email, Created: d.Created, Disabled: d.Disabled})
		}
	}
	root := s.root.Account
	add(&root)
	snap.rootNames = map[string]string{root.ID: s.cfg.Root.User}
	snap.hasUnreadableGroup = map[string]bool{}
	for name, r := range snap.tables[tableGroups].docs {
		if account, _, ok := strings.Cut(name, "/"); ok && r.value == nil {
			snap.hasUnreadableGroup[account] = true
		}
	}
	for _, k := range traits {
		for _, r := range snap.tables[k.table].docs {
			if e, ok := r.value.(*Entity); ok {
				snap.byID[e.ID] = e
			}
		}
	}
}

func (s *snapshot) entity(account string, kind Kind, name string) (*Entity, error) {
	if IsDirectoryName(name) {
		return s.directoryEntity(account, kind, name)
	}
	if e, ok := s.tables[traits[kind].table].docs[documentName(account, name)].value.(*Entity); ok {
		return e, nil
	}
	if _, notDN := ldap.Key(name); notDN == nil && s.hasDirectory && kind != Role {
		return nil, &Error{Code: CodeNoSuchEntity, Missing: kind.String(),
			Message: fmt.Sprintf("The %s with name %s cannot be found. To name a directory entry, put %s before its DN.", kind, name, DirectoryPrefix)}
	}
	return nil, errNotFound(kind.String(), name)
}

// managedPolicy returns the policy with the given ARN, which must be built in or belong to the
// account.
func (s *snapshot) managedPolicy(account, arn string) (*ManagedPolicy, error) {
	if m, ok := s.canned[arn]; ok {
		return m, nil
	}
	owner, kind, name, ok := ParseARN(arn)
	if !ok || kind != "policy" {
		return nil, newError(CodeValidation, "Invalid ARN:  Could not be parsed!")
	}
	if m, ok := s.tables[tablePolicies].docs[documentName(owner, name)].value.(*ManagedPolicy); ok && owner == account && m.ARN() == arn {
		return m, nil
	}
	return nil, newError(CodeNoSuchEntity, "Policy %s does not exist or is not attachable.", arn)
}

// attachedPolicies returns the compiled policies for a list of attachments. Deleted policies are
// skipped.
func (s *snapshot) attachedPolicies(account string, attachments []Attachment) []*policy.Policy {
	var all []*policy.Policy
	for _, a := range attachments {
		_, _, name, _ := ParseARN(a.ARN)
		if m, err := s.managedPolicy(account, a.ARN); err == nil && m.ID == a.ID {
			all = append(all, m.compiled)
		} else if r, exists := s.tables[tablePolicies].docs[documentName(account, name)]; exists && r.value == nil {
			all = append(all, policy.DenyAll(policy.Identity, name)) // an unreadable policy might deny anything
		}
	}
	return all
}

// effectivePolicies returns all policies that apply to an entity, including the policies of a
// user's groups.
func (s *snapshot) effectivePolicies(e *Entity) []*policy.Policy {
	all := append(slices.Clone(e.inlinePolicies), s.attachedPolicies(e.Account, e.Attached)...)
	for _, id := range s.groupIDs(e) {
		if g := s.byID[id]; g != nil && g.Kind == Group && g.Account == e.Account {
			all = append(append(all, g.inlinePolicies...), s.attachedPolicies(g.Account, g.Attached)...)
		} else if g == nil && s.hasUnreadableGroup[e.Account] {
			all = append(all, policy.DenyAll(policy.Identity, "group"))
		}
	}
	return all
}

// enabledAccount returns the account with the given ID, and reports whether it exists and is
// enabled.
func (s *snapshot) enabledAccount(id string) (*Account, bool) {
	a, ok := s.accounts[id]
	return a, ok && !a.Disabled
}

// rootIdentity returns the identity of an account's root user.
func rootIdentity(account *Account, usage *keyUsage) *Identity {
	return &Identity{
		Principal: policy.Principal{Type: policy.Root, Account: account.ID, CanonicalID: account.Canonical, ARN: RootARN(account.ID), ID: account.ID},
		Account:   *account, usage: usage,
	}
}

// userIdentity returns the identity of a user.
func (s *snapshot) userIdentity(account *Account, user *Entity, usage *keyUsage) *Identity {
	policies := s.effectivePolicies(user)
	i := &Identity{
		Principal: policy.Principal{Type: policy.User, Account: account.ID, CanonicalID: account.Canonical, ARN: user.ARN(), Name: user.Name, ID: user.ID},
		Account:   *account, Policies: policies, Tags: tagConditionKeys(principalTag, user.Tags), usage: usage, adminGrants: s.adminGrants(policies),
	}
	if user.LDAP != nil {
		i.Policies, i.hasGrants = append(policies, s.restrictions(user)...), len(policies) > 0
		s.setDirectoryUser(i, user, "")
	}
	return i
}

// keyIdentity returns the identity of the key's owner. It returns nil if the owner has been deleted
// or is inactive in its directory, or the owner's account is disabled.
func (s *snapshot) keyIdentity(k *Key) *Identity {
	if i, ok := s.byKey.Load(k.AccessKey); ok {
		return i.(*Identity)
	}
	var i *Identity
	if !s.isOrphaned(k) {
		i = s.newIdentity(k.Account, k.User, k.usage)
	}
	if i != nil {
		i.secretMAC, i.Session, i.Ends = k.secretMAC, k.policies, k.Expires
		i.key, i.Delegated = k, k.AccessKey != i.Name
		s.applyDirectoryKey(i, k)
	}
	s.byKey.Store(k.AccessKey, i)
	return i
}

func (s *snapshot) newIdentity(account, user string, usage *keyUsage) *Identity {
	a, ok := s.enabledAccount(account)
	if !ok {
		return nil
	}
	if user == "" {
		i := rootIdentity(a, usage)
		i.Username = s.rootNames[a.ID]
		return i
	}
	e := s.byID[user]
	if e == nil || e.Kind != User || e.Account != account || s.isSuspended(e) {
		return nil
	}
	return s.userIdentity(a, e, usage)
}

// listInAccount returns the records in a table that belong to the account and satisfy match. They
// are sorted by name, ignoring case.
func listInAccount[T any](snap *snapshot, table int, account string, match func(T) bool) []T {
	return collectRecords(snap, table, snap.tables[table].namesInAccount(account), match)
}

// listAll returns a table's records for all accounts, sorted by document name.
func listAll[T any](snap *snapshot, table int) []T {
	return collectRecords(snap, table, snap.tables[table].names, matchAll[T])
}

func collectRecords[T any](snap *snapshot, table int, names []string, match func(T) bool) []T {
	out := []T{}
	for _, name := range names {
		if v, ok := snap.tables[table].docs[name].value.(T); ok && match(v) {
			out = append(out, v)
		}
	}
	return out
}
