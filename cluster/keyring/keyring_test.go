package keyring

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/internal/secret"
	"holdfast/internal/vfs"
	"holdfast/proto/metapb"
)

// fakeGroup is a system group that stores a single document.
type fakeGroup struct {
	mu       sync.Mutex
	value    []byte
	revision uint64
	broken   error
}

func (g *fakeGroup) Query(context.Context, uint32, *metapb.Query) (*metapb.Answer, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	a := &metapb.Answer{}
	if g.value != nil {
		a.Documents = []*metapb.Document{{Collection: collection, Name: document, Value: g.value, Revision: g.revision}}
	}
	return a, g.broken
}

func (g *fakeGroup) Apply(_ context.Context, _ uint32, cmd *metapb.Command) (*metapb.Result, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	d := cmd.GetPutDocuments().Changes[0]
	switch {
	case g.broken != nil:
		return nil, g.broken
	case d.IfAbsent && g.value != nil:
		return nil, kind.New(kind.Exists, "there")
	case d.IfRevision != 0 && d.IfRevision != g.revision:
		return nil, kind.New(kind.Conflict, "changed")
	}
	g.revision++
	g.value = d.Value
	return &metapb.Result{Revision: g.revision}, nil
}

func newSecret(t *testing.T) secret.Cluster {
	t.Helper()
	s, err := secret.Generate(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// machine is a simulated node whose disk survives restarts.
type machine struct {
	t    *testing.T
	disk vfs.FS
	log  *bytes.Buffer
	dirs []string
}

func newMachine(t *testing.T) *machine {
	return &machine{t: t, disk: vfs.NewMem(), log: &bytes.Buffer{}, dirs: []string{"/a", "/b"}}
}

func (m *machine) start(s secret.Cluster, g *fakeGroup) *Keeper {
	m.t.Helper()
	k, err := Open(Config{Secret: s, Dirs: m.dirs, FS: m.disk, Logger: slog.New(slog.NewTextHandler(m.log, nil))})
	if err != nil {
		m.t.Fatal(err)
	}
	k.Attach(g)
	return k
}

var testClusterID = id.Cluster{7}

func (m *machine) startNewCluster(s secret.Cluster, g *fakeGroup) *Keeper {
	m.t.Helper()
	k := m.start(s, g)
	if _, err := k.EnsureRecord(testClusterID, true); err != nil {
		m.t.Fatal(err)
	}
	return k
}

func mustState(t *testing.T, k *Keeper) State {
	t.Helper()
	s, err := k.State(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestRotationPreservesRootKey rotates the secret on two nodes, restarting one of them with the new
// secret.
func TestRotationPreservesRootKey(t *testing.T) {
	g, a, b := &fakeGroup{}, newMachine(t), newMachine(t)
	former, next := newSecret(t), newSecret(t)
	one := a.startNewCluster(former, g)
	root := one.Root()
	if root.IsZero() || root.Equal(former) {
		t.Fatal("a new cluster has no root key of its own")
	}
	mustState(t, one) // stores the record in the group
	two := b.start(former, g)
	if err := two.AdoptRecord(one.Record()); err != nil || !two.Root().Equal(root) {
		t.Fatalf("a node that joins: %v", err)
	}
	if err := one.Rotate(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	if s := mustState(t, two); s.Next != next.Fingerprint() || s.Current != former.Fingerprint() || s.Own != s.Current {
		t.Errorf("the other node sees %+v", s)
	}
	two = b.start(next, g)
	if !two.Root().Equal(root) {
		t.Error("the new secret does not open the root key")
	}
	if err := two.Finish(t.Context(), mustState(t, two).Sequence, false); err != nil {
		t.Fatal(err)
	}
	if s := mustState(t, two); s.Next != "" || s.Current != next.Fingerprint() || s.Changed.IsZero() {
		t.Errorf("after the end: %+v", s)
	}
	mustState(t, one)
	if !one.Root().Equal(root) || !strings.Contains(a.log.String(), "restart the node with the new secret") {
		t.Errorf("a node with the old secret lost the root key or logged no error:\n%s", a.log)
	}
	for s, opens := range map[secret.Cluster]bool{former: false, next: true} {
		for _, m := range []*machine{a, b} {
			k := m.start(s, g)
			if k.Root().Equal(root) != opens || (k.UnsealError() == nil) != opens {
				t.Errorf("the new secret: %v; it opens: %v, %v", opens, k.Root().Equal(root), k.UnsealError())
			}
		}
	}
}

// TestLegacyClusterKeepsSecretAsRootKey checks that the root key of a 0.1.0 cluster survives two
// rotations.
func TestLegacyClusterKeepsSecretAsRootKey(t *testing.T) {
	g, m := &fakeGroup{}, newMachine(t)
	original := newSecret(t)
	k := m.start(original, g)
	k.UseSecretAsRoot()
	if root, err := k.EnsureRecord(testClusterID, false); err != nil || !root.Equal(original) {
		t.Fatalf("the root key is another one, %v", err)
	}
	for range 2 {
		next := newSecret(t)
		if err := k.Rotate(t.Context(), next); err != nil {
			t.Fatal(err)
		}
		k = m.start(next, g)
		if err := k.Finish(t.Context(), mustState(t, k).Sequence, false); err != nil {
			t.Fatal(err)
		}
		if k = m.start(next, g); !k.Root().Equal(original) {
			t.Fatal("the root key has changed")
		}
	}
}

func TestInvalidRotationRequestsAreRejected(t *testing.T) {
	g, m := &fakeGroup{}, newMachine(t)
	former, next := newSecret(t), newSecret(t)
	k := m.startNewCluster(former, g)
	rotate := func(s secret.Cluster) func() error { return func() error { return k.Rotate(t.Context(), s) } }
	for _, step := range []struct {
		what string
		do   func() error
		want error
	}{
		{"to the same secret", rotate(former), ErrSameSecret},
		{"finish too early", func() error { return k.Finish(t.Context(), 1, false) }, ErrNoRotation},
		{"cancel too early", func() error { return k.Cancel(t.Context(), 1) }, ErrNoRotation},
		{"rotate", rotate(next), nil},
		{"rotate again", rotate(next), nil},
		{"to another one", rotate(newSecret(t)), ErrRotationInProgress},
	} {
		if err := step.do(); !errors.Is(err, step.want) {
			t.Errorf("%s: %v, want %v", step.what, err, step.want)
		}
	}
	if err := k.Finish(t.Context(), 1, false); !kind.Is(err, kind.Conflict) {
		t.Errorf("by an old state: %v", err)
	}
	if err := k.Cancel(t.Context(), mustState(t, k).Sequence); err != nil {
		t.Fatal(err)
	}
	if s := mustState(t, k); s.Next != "" || s.Current != former.Fingerprint() {
		t.Errorf("after it was cancelled: %+v", s)
	}
	if m.start(next, g).UnsealError() == nil {
		t.Error("the secret that was cancelled opens the root key")
	}
}

// TestForeignRecordIsRejected checks that a peer cannot substitute its own root key, which would
// then be used for new data.
func TestForeignRecordIsRejected(t *testing.T) {
	g, m := &fakeGroup{}, newMachine(t)
	s := newSecret(t)
	k := m.startNewCluster(s, g)
	root := k.Root()
	forged, err := k.GenerateRecord(testClusterID)
	if err != nil {
		t.Fatal(err)
	}
	if err := k.AdoptRecord(forged); !errors.Is(err, errRootMismatch) || !k.Root().Equal(root) {
		t.Errorf("another root key: %v", err)
	}
	if err := k.AdoptRecord([]byte(`{"format":2,"sequence":9}`)); err == nil {
		t.Error("a record with a newer format was accepted")
	}
	if _, err := k.EnsureRecord(id.Cluster{8}, false); err == nil {
		t.Error("the record was accepted for a different cluster")
	}
}

// TestRecordIsRestoredFromSingleCopy checks that one intact copy is enough to start and to repair
// the others.
func TestRecordIsRestoredFromSingleCopy(t *testing.T) {
	g, m := &fakeGroup{}, newMachine(t)
	s := newSecret(t)
	root := m.startNewCluster(s, g).Root()
	if err := vfs.ReplaceFile(m.disk, "/a", FileName, []byte("{")); err != nil {
		t.Fatal(err)
	}
	k := m.start(s, g)
	if _, err := k.EnsureRecord(testClusterID, false); err != nil || !k.Root().Equal(root) {
		t.Fatalf("with one copy: %v", err)
	}
	if err := m.disk.Remove(filepath.Join("/b", FileName)); err != nil {
		t.Fatal(err)
	}
	if k = m.start(s, g); !k.Root().Equal(root) {
		t.Error("the copy did not come back")
	}
}

// TestTrustTracksRotation checks which secrets are trusted at each step of a rotation.
func TestTrustTracksRotation(t *testing.T) {
	g, m := &fakeGroup{}, newMachine(t)
	former, next := newSecret(t), newSecret(t)
	k := m.startNewCluster(former, g)
	var own, accepted int
	var keys []secret.Cluster
	follow := func(k *Keeper) {
		if err := k.OnTrustChange(func(trust rpc.Trust, secrets []secret.Cluster) error {
			own, accepted, keys = len(trust.Own), len(trust.Accepted), secrets
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when string, wantOwn, wantAccepted int, want ...secret.Cluster) {
		t.Helper()
		if own != wantOwn || accepted != wantAccepted || len(keys) != len(want) || !keys[0].Equal(want[0]) {
			t.Errorf("%s: %d of its own, %d accepted, %d keys", when, own, accepted, len(keys))
		}
	}
	follow(k)
	check("at first", 1, 0, former)
	if err := k.Rotate(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	check("with the former secret", 1, 1, former)
	k = m.start(next, g)
	follow(k)
	check("with the new secret", 2, 0, former, next)
	if err := k.Finish(t.Context(), mustState(t, k).Sequence, false); err != nil {
		t.Fatal(err)
	}
	check("after the end", 1, 0, next)
}

// TestSessionSecretsDuringRotation checks that old sessions stay valid for SessionLifetime unless
// they are revoked.
func TestSessionSecretsDuringRotation(t *testing.T) {
	for _, end := range []bool{false, true} {
		g, m := &fakeGroup{}, newMachine(t)
		former, next := newSecret(t), newSecret(t)
		k := m.startNewCluster(former, g)
		check := func(when string, want ...secret.Cluster) {
			t.Helper()
			if got := k.SessionSecrets(); !slices.EqualFunc(got, want, secret.Cluster.Equal) {
				t.Errorf("%s: %d secrets, want %d, or in another order", when, len(got), len(want))
			}
		}
		check("at first", former)
		if err := k.Rotate(t.Context(), next); err != nil {
			t.Fatal(err)
		}
		check("with the former secret", former)
		k = m.start(next, g)
		check("with the new secret", former, next)
		if err := k.Finish(t.Context(), mustState(t, k).Sequence, end); err != nil {
			t.Fatal(err)
		}
		if end {
			check("ended", next)
			continue
		}
		check("after the end", next, former)
		if k = m.start(next, g); !k.Root().Equal(m.start(next, g).Root()) {
			t.Error("the root key changes")
		}
		check("after a restart", next, former)
		now := time.Now()
		k.cfg.Now = func() time.Time { return now.Add(SessionLifetime + time.Minute) }
		check("when the last has expired", next)
	}
}
