package fsm

import (
	"errors"
	"strings"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// levelFixture applies commands to a system group.
type levelFixture struct {
	t     *testing.T
	s     *guardStore
	index uint64
}

func (l *levelFixture) apply(cmd *metapb.Command) *metapb.Result {
	l.t.Helper()
	l.index++
	cmd.NowMs = int64(1000 * l.index)
	res, err := Apply(l.s, 0, l.index, cmd)
	if err != nil {
		l.t.Fatal(err)
	}
	return res
}

// registerNode registers a node that supports protocol levels low through high.
func (l *levelFixture) registerNode(id byte, version string, low, high uint32, edit func(*metapb.Node)) *metapb.Result {
	l.t.Helper()
	n := &metapb.Node{Id: append(make([]byte, 15), id), Name: "n" + string('0'+id), Storage: true, Version: version, MinLevel: low, MaxLevel: high}
	if edit != nil {
		edit(n)
	}
	return l.apply(&metapb.Command{Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{Node: n}}})
}

func (l *levelFixture) setLevel(from, to uint32) *metapb.Result {
	l.t.Helper()
	return l.apply(&metapb.Command{Op: &metapb.Command_SetLevel{SetLevel: &metapb.SetLevel{IfLevel: from, Level: to}}})
}

func wantKind(t *testing.T, name string, r *metapb.Result, k kind.Kind, substr string) {
	t.Helper()
	if kind.Kind(r.Kind) != k || !strings.Contains(r.Message, substr) {
		t.Errorf("%s: kind %d, %q; want kind %d with %q", name, r.Kind, r.Message, k, substr)
	}
}

func newLevelFixture(t *testing.T) *levelFixture {
	l := &levelFixture{t: t, s: newGuardStore(t)}
	l.apply(&metapb.Command{Op: &metapb.Command_InitCluster{InitCluster: &metapb.InitCluster{Cluster: &metapb.Cluster{Id: append(make([]byte, 15), 9)}}}})
	return l
}

func TestSetLevelRequiresEveryNode(t *testing.T) {
	l := newLevelFixture(t)
	l.registerNode(1, "0.3.0", 1, 2, nil)
	l.registerNode(2, "0.2.0", 1, 1, nil)
	l.registerNode(3, "0.1.0", 0, 0, func(n *metapb.Node) { n.Removed = true })
	l.registerNode(4, "0.2.0", 1, 1, func(n *metapb.Node) { n.Storage, n.State = false, metapb.Node_GONE })
	wantKind(t, "with an older node", l.setLevel(1, 2), kind.Conflict, "node n2 does not support")
	l.registerNode(2, "0.3.0", 1, 2, nil)
	wantKind(t, "with a stale level", l.setLevel(3, 4), kind.Conflict, "has changed to 1")
	wantKind(t, "with all nodes upgraded", l.setLevel(1, 2), 0, "")
	wantKind(t, "backwards", l.setLevel(2, 1), kind.InvalidArgument, "can only be raised")
	wantKind(t, "an old node afterwards", l.registerNode(2, "0.2.0", 1, 1, nil), kind.InvalidArgument, "start it with the same version as the other nodes")
	c, err := loadCluster(l.s)
	if err != nil || ClusterLevel(c) != 2 {
		t.Errorf("level %d, %v", ClusterLevel(c), err)
	}
}

// The one-day delay before the level is raised automatically is measured from ReplacedMs.
func TestNodeRecordTracksVersionChangeTime(t *testing.T) {
	l := newLevelFixture(t)
	replaced := func() int64 {
		nodes, err := listNodes(l.s)
		if err != nil || len(nodes) != 1 {
			t.Fatal(nodes, err)
		}
		return nodes[0].ReplacedMs
	}
	for _, c := range []struct {
		version string
		want    int64
	}{{"", 0}, {"0.2.0", 3000}, {"0.2.0", 3000}, {"0.3.0", 5000}} {
		high := uint32(1)
		if c.version == "" {
			high = 0
		}
		l.registerNode(1, c.version, high, high, nil)
		if got := replaced(); got != c.want {
			t.Errorf("%q: replaced at %d, want %d", c.version, got, c.want)
		}
	}
}

// A command from a newer release must be neither partly applied nor rejected, because either would
// diverge from the replicas that support it.
func TestUnsupportedLevelStopsReplica(t *testing.T) {
	l := newLevelFixture(t)
	before := l.s.writes
	cmd := &metapb.Command{Needs: uint32(release.Levels().Max) + 1, Op: &metapb.Command_PutSettings{PutSettings: &metapb.PutSettings{Settings: &metapb.Settings{RebalancePaused: true}}}}
	if res, err := Apply(l.s, 0, l.index+1, cmd); !errors.Is(err, ErrUnsupportedLevel) || res != nil || l.s.writes != before {
		t.Errorf("got %v, %v and %d writes", res, err, l.s.writes-before)
	}
	cmd.Needs--
	if _, err := Apply(l.s, 0, l.index+1, cmd); err != nil {
		t.Error(err)
	}
}
