package access

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// countingGroup counts the documents that are read from a group.
type countingGroup struct {
	documents.Group
	read atomic.Int64
}

func (c *countingGroup) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	a, err := c.Group.Query(ctx, group, q)
	if q.GetListDocuments().GetCollection() != changesCollection { // every poll reads the marker
		c.read.Add(int64(len(a.GetDocuments())))
	}
	return a, err
}

// checkSnapshotCurrent compares the snapshot of s with the snapshot of a new Store that has read
// all documents.
func (f *fixture) checkSnapshotCurrent(t *testing.T, s *Store) {
	t.Helper()
	other := f.newStore(t)
	want, err := other.freshSnapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got := s.state.Load()
	for i := range got.tables {
		a, f := got.tables[i], want.tables[i]
		equal := func(x, y record) bool { return x.revision == y.revision && (x.value == nil) == (y.value == nil) }
		if a.revision != f.revision || !slices.Equal(a.names, f.names) || !maps.EqualFunc(a.docs, f.docs, equal) {
			t.Errorf("%s: revision %d with %v, want %d with %v", collections[i], a.revision, a.names, f.revision, f.names)
		}
	}
	if got.changeRevision != want.changeRevision || !slices.Equal(slices.Sorted(maps.Keys(got.byID)), slices.Sorted(maps.Keys(want.byID))) {
		t.Error("the snapshot's revision or ID index is out of date")
	}
}

// After changing a user, a node must not reread the other users.
func TestWriteDoesNotRereadDocuments(t *testing.T) {
	b := newFixture(t)
	c := &countingGroup{Group: b.groups}
	s := b.newStore(t)
	s.cfg.Metadata = c
	a := s.FirstAccount().ID
	for i := range 200 {
		b.createUser(t, s, a, fmt.Sprintf("User%03d", i))
	}
	must[*Entity](t)(s.Create(t.Context(), Entity{Kind: Group, Account: a, Name: "staff"}))
	m := must[*ManagedPolicy](t)(s.CreatePolicy(t.Context(), ManagedPolicy{Account: a, Name: "p"}, allowAll))
	for what, change := range map[string]func() error{
		"attach":  func() error { return s.Attach(t.Context(), a, User, "user007", m.ARN()) },
		"join":    func() error { return s.AddUserToGroup(t.Context(), a, "staff", "user008") },
		"rename":  func() error { return s.Rename(t.Context(), a, User, "user009", "Zoe", "") },
		"delete":  func() error { return s.Delete(t.Context(), a, User, "user010", true) },
		"replace": func() error { return s.ReplacePolicy(t.Context(), a, m.ARN(), allowAll) },
	} {
		if err := change(); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	if n := c.read.Load(); n > 0 {
		t.Errorf("%d documents were read", n)
	}
	b.checkSnapshotCurrent(t, s)
}

// Each node must see the changes that other nodes made concurrently.
func TestConcurrentWritesAreVisibleOnAllNodes(t *testing.T) {
	b := newFixture(t)
	nodes := []*Store{b.newStore(t), b.newStore(t), b.newStore(t)}
	a := nodes[0].FirstAccount().ID
	var wg sync.WaitGroup
	for n, s := range nodes {
		for i := range 20 {
			wg.Go(func() {
				if _, err := s.Create(t.Context(), Entity{Kind: User, Account: a, Name: fmt.Sprintf("n%d-%d", n, i)}); err != nil {
					t.Error(err)
				}
			})
		}
	}
	wg.Wait()
	for _, s := range nodes {
		if _, err := s.freshSnapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.checkSnapshotCurrent(t, s)
		if all, err := s.List(t.Context(), a, User, ""); err != nil || len(all) != 60 {
			t.Errorf("%d users, %v", len(all), err)
		}
	}
}

// Attachments are counted once per snapshot, not for every page of a listing.
func TestAttachmentCountsAreCached(t *testing.T) {
	b := newFixture(t)
	s := b.newStore(t)
	a := s.FirstAccount().ID
	for i := range 100 {
		m := must[*ManagedPolicy](t)(s.CreatePolicy(t.Context(), ManagedPolicy{Account: a, Name: fmt.Sprint("p", i)}, allowAll))
		must[*Entity](t)(s.Create(t.Context(), Entity{Kind: User, Account: a, Name: fmt.Sprint("u", i)}))
		if err := s.Attach(t.Context(), a, User, fmt.Sprint("u", i), m.ARN()); err != nil {
			t.Fatal(err)
		}
	}
	count := must[map[Attachment]int](t)(s.AttachmentCounts(t.Context(), a))
	if n := testing.AllocsPerRun(10, func() { count, _ = s.AttachmentCounts(t.Context(), a) }); n > 5 || len(count) != 100 {
		t.Errorf("got %d attached policies and %.0f allocations per repeated call, want 100 and at most 5", len(count), n)
	}
	all := must[[]*ManagedPolicy](t)(s.Policies(t.Context(), a, "", true, true))
	if !slices.IsSortedFunc(all, comparePolicyNames) || len(all) <= 100 {
		t.Errorf("%d policies, not in order", len(all))
	}
}

// Both histories have used the same revisions for different changes.
func TestCacheFollowsAnotherHistory(t *testing.T) {
	for _, c := range []struct{ sameTerm, laterChange bool }{{false, false}, {true, false}, {true, true}} {
		losing, winning := newFixture(t), newFixture(t)
		s, other := losing.newStore(t), winning.newStore(t)
		old := losing.createUser(t, s, s.FirstAccount().ID, "ann")
		winning.createUser(t, other, other.FirstAccount().ID, "ann")
		want := must[[]*Key](t)(other.Keys(t.Context(), other.FirstAccount().ID, "ann"))[0]
		if c.laterChange {
			must[*Entity](t)(other.Create(t.Context(), Entity{Kind: Group, Account: want.Account, Name: "staff"}))
		}
		if c.sameTerm {
			losing.groups.ForkTerm(winning.groups)
		} else {
			losing.groups.SwitchHistory(winning.groups)
		}
		n := must[*snapshot](t)(s.freshSnapshot(t.Context()))
		if _, ok := n.tables[tableKeys].docs[old.AccessKey]; ok || n.byID[want.User] == nil {
			t.Errorf("%+v: has the key of the losing history: %t; has the user of the winning history: %t", c, ok, n.byID[want.User] != nil)
		}
	}
}
