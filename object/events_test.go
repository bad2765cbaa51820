package object

import (
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// TestEventsRequireFinishedUpgrade checks that events cannot be configured while older nodes, which
// would lose them, are in the cluster.
func TestEventsRequireFinishedUpgrade(t *testing.T) {
	t.Parallel()
	e := newStore(t).Engine
	now := time.Unix(1_800_000_000, 0)
	e.cfg.Level = func() release.Level { return release.Base }
	e.cfg.Now = func() time.Time { now = now.Add(time.Second); return now }
	change := BucketChange{Documents: map[string][]byte{DocumentEvents: []byte("x")}}
	if err := e.catalog.requireLevelForRules(t.Context(), &change); !kind.Is(err, kind.InvalidRequest) {
		t.Error(err)
	}
	if err := e.catalog.requireLevelForRules(t.Context(), &BucketChange{Documents: map[string][]byte{DocumentEvents: nil}}); err != nil {
		t.Error(err)
	}
	cmd := e.newCommand(target{events: AddSubscriber(nil, &metapb.Subscriber{Target: "dr", Name: ReplicaEvent + "Put"})})
	if cmd.Needs != 0 || cmd.Outgoing != nil {
		t.Errorf("the command would halt replicas on older nodes: %v", cmd)
	}
	if err := e.QueueForReplication(t.Context(), "b", "dr", nil); !kind.Is(err, kind.Unavailable) {
		t.Errorf("QueueForReplication before the upgrade: %v", err)
	}
	e.cfg.Level = func() release.Level { return release.Outbox }
	if err := e.catalog.requireLevelForRules(t.Context(), &change); err != nil {
		t.Error(err)
	}
	if err := e.catalog.requireLevelForRules(t.Context(), &BucketChange{Documents: map[string][]byte{DocumentLogging: []byte("x")}}); !kind.Is(err, kind.InvalidRequest) {
		t.Errorf("enabling access logs before the upgrade: %v", err)
	}
}

// TestBucketRulesCarryProtocolLevel checks that a node with a stale view of the cluster still
// generates events immediately after rules are set.
func TestBucketRulesCarryProtocolLevel(t *testing.T) {
	s := newStore(t)
	first := s.Engine
	cfg := first.cfg
	cfg.Level = func() release.Level { return 0 }
	late, err := New(cfg)
	must(t, err)
	cluster := &metapb.Cluster{Id: make([]byte, id.Size), Level: uint32(release.Outbox)}
	_, err = s.meta.Apply(t.Context(), meta.SystemGroup, &metapb.Command{Op: &metapb.Command_InitCluster{InitCluster: &metapb.InitCluster{Cluster: cluster}}})
	must(t, err)
	for _, e := range []*Engine{first, late} {
		e.cfg.Level = cfg.Level
		_, err := e.UpdateBucket(t.Context(), "b", BucketChange{Documents: map[string][]byte{DocumentEvents: []byte("x")}})
		must(t, err)
	}
	third, err := New(cfg)
	must(t, err)
	for _, e := range []*Engine{first, late, third} {
		to, err := e.resolveTarget(t.Context(), "b", "key")
		must(t, err)
		to.events = AddSubscriber(nil, &metapb.Subscriber{Target: "hook", Name: "ObjectCreated:Put"})
		if cmd := e.newCommand(to); cmd.Outgoing == nil {
			t.Error("a command has lost its event")
		}
	}
}
