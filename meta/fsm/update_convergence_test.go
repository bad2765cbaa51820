package fsm

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// replicaSite is one of two clusters that hold the same version and replicate its changes.
type replicaSite struct {
	store   *MapStore
	index   uint64
	version *metapb.Manifest
	changed bool                    // a local change has not been sent yet
	sent    []*metapb.UpdateVersion // not yet applied by the other site
}

func (s *replicaSite) apply(t rapid.TB, level release.Level, cmd *metapb.Command) *metapb.Result {
	s.index++
	cmd.Bucket, cmd.Key, cmd.NowMs, cmd.Needs = testBucket, "k", 1, uint32(level)
	r, err := Apply(s.store, 1, s.index, cmd)
	if err != nil || r.Kind != 0 {
		t.Fatal(r, err)
	}
	return r
}

func (s *replicaSite) update(t rapid.TB, level release.Level, u *metapb.UpdateVersion) {
	s.version = s.apply(t, level, &metapb.Command{Op: &metapb.Command_UpdateVersion{UpdateVersion: u}}).Manifest
}

func newReplicaSite(t rapid.TB) *replicaSite {
	s := &replicaSite{store: NewMapStore()}
	m := &metapb.Manifest{VersionId: idFromName("one"), Etag: "etag"}
	s.apply(t, release.Replication, &metapb.Command{Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Versioning: metapb.Versioning_ENABLED, Manifest: m}}})
	return s
}

func (s *replicaSite) send() {
	if m := s.version; s.changed {
		s.changed = false
		s.sent = append(s.sent, &metapb.UpdateVersion{Replica: true, Locks: metapb.Locks_LIFT, ChangedMs: m.ChangedMs,
			Tags: &m.Tags, LegalHold: &m.LegalHold, HoldReleased: m.HoldReleased})
	}
}

func (s *replicaSite) deliverTo(t rapid.TB, other *replicaSite) {
	for _, u := range s.sent {
		other.update(t, release.ReplicaTies, u)
	}
	s.sent = nil
}

// TestSimultaneousChangesConverge changes a version on two sites within a few milliseconds.
func TestSimultaneousChangesConverge(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range 20 { // ties need a particular order of steps
			sites := [2]*replicaSite{newReplicaSite(t), newReplicaSite(t)}
			for range 8 {
				n := rapid.IntRange(0, 1).Draw(t, "site")
				s, now := sites[n], rapid.Int64Range(100, 101).Draw(t, "now")
				switch step := rapid.SampledFrom([]string{"tag", "hold", "release", "send", "deliver"}).Draw(t, "step"); step {
				case "tag":
					s.update(t, release.Replication, &metapb.UpdateVersion{ChangedMs: now, Tags: proto.String(fmt.Sprint("site=", n))})
					s.changed = true
				case "hold", "release":
					s.update(t, release.Replication, &metapb.UpdateVersion{ChangedMs: now, LegalHold: proto.Bool(step == "hold"), HoldReleased: step == "release"})
					s.changed = true
				case "send":
					s.send()
				case "deliver":
					s.send()
					s.deliverTo(t, sites[1-n])
				}
			}
			for n, s := range sites {
				s.send()
				s.deliverTo(t, sites[1-n])
			}
			if a, b := sites[0].version, sites[1].version; !proto.Equal(a, b) {
				t.Fatalf("the sites differ:\n%v\n%v", a, b)
			}
		}
	})
}

// TestTieAtEarlierLevelIsUnchanged checks that a command has the same result as in release 0.3.0
// until the upgrade is finished. Otherwise the replicas of a group would diverge.
func TestTieAtEarlierLevelIsUnchanged(t *testing.T) {
	s := newReplicaSite(t)
	s.update(t, release.Replication, &metapb.UpdateVersion{ChangedMs: 100, Tags: proto.String("a=1")})
	s.update(t, release.Replication, &metapb.UpdateVersion{Replica: true, ChangedMs: 100, Tags: proto.String("a=2")})
	s.update(t, release.Replication, &metapb.UpdateVersion{Replica: true, ChangedMs: 101, Tags: proto.String("a=2"), LegalHold: proto.Bool(false), HoldReleased: true})
	if m := s.version; m.Tags != "a=2" || m.ChangedMs != 101 || m.HoldReleased {
		t.Errorf("got %v, want the tags a=2 at 101 ms and no released hold", m)
	}
}
