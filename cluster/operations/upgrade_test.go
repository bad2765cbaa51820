package operations

import (
	"strings"
	"testing"
	"time"

	"holdfast/cluster/rebalance"
	"holdfast/erasure"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// setVersion records the version and protocol levels of node n.
func (c *fakeCluster) setVersion(n int, version string, low, high uint32, now time.Time) {
	c.t.Helper()
	name := nodeID(n)
	c.mustApply(&metapb.Command{NowMs: now.UnixMilli(), Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{Node: &metapb.Node{
		Id: name[:], Name: "node" + string('0'+rune(n)), Storage: true, Version: version, MinLevel: low, MaxLevel: high}}}})
}

// TestUpgradeNodeByNode checks the status at each step of a rolling upgrade.
func TestUpgradeNodeByNode(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2})
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	o := w.newOperator(func(c *Config) { c.Levels, c.Now = release.Range{Min: 1, Max: 2}, func() time.Time { return now } })
	look := func(what, step, says string) Upgrade {
		t.Helper()
		u := o.upgradeState(w.View())
		if u.Step != step || !strings.Contains(u.Advice, says) || len(u.Nodes) != 3 {
			t.Errorf("%s: %+v; want step %s that says %q", what, u, step, says)
		}
		return u
	}
	look("of 0.1.0", StepStopAll, "stop all nodes")
	for n := range 3 {
		w.setVersion(n, "0.2.0", 1, 1, now)
	}
	look("all the same", StepNone, "all nodes run 0.2.0")
	now = now.Add(time.Hour)
	w.setVersion(1, "0.3.0", 1, 2, now)
	look("one replaced", StepReplace, "stop node0 (0.2.0), start it with 0.3.0")
	if f, err := o.FinishUpgrade(t.Context()); err == nil || f.Changed {
		t.Errorf("finished too early: %+v, %v", f, err)
	}
	w.setVersion(0, "0.3.0", 1, 2, now)
	w.setVersion(2, "0.3.0", 1, 2, now)
	if u := look("all replaced", StepFinish, "upgrade finish"); !u.FinishesAt.Equal(now.Add(rollbackWindow)) {
		t.Errorf("finishes at %s", u.FinishesAt)
	}
	f, err := o.FinishUpgrade(t.Context())
	if err != nil || f != (FinishResult{Changed: true, Level: 2}) {
		t.Fatalf("finish: %+v, %v", f, err)
	}
	look("finished", StepNone, "all nodes run 0.3.0")
	if f, err := o.FinishUpgrade(t.Context()); err != nil || f != (FinishResult{Level: 2}) {
		t.Errorf("finished twice: %+v, %v", f, err)
	}
}

// TestMayStopRequiresHealthyCluster covers the check that upgrade scripts make before stopping each
// node.
func TestMayStopRequiresHealthyCluster(t *testing.T) {
	v := newRPCCluster(t, 4)
	survey := func(p rebalance.Progress) Upgrade {
		for _, k := range v.workers[:4] {
			k.progress = p
		}
		return v.operators[0].UpgradeStatus(t.Context())
	}
	if u := survey(rebalance.Progress{Surveyed: true}); !u.MayStop || u.WritesPause {
		t.Errorf("while all are there: %+v", u)
	}
	// Data written during an earlier outage may be on too few nodes.
	if u := survey(rebalance.Progress{}); u.MayStop {
		t.Errorf("before anybody has looked: %+v", u)
	}
	if u := survey(rebalance.Progress{Surveyed: true, Crowded: 1}); u.MayStop {
		t.Errorf("while data needs a node: %+v", u)
	}
	if n := v.operators[0].Status(t.Context()).Redundancy.MayFail.Nodes; n.Reads != 0 {
		t.Errorf("%d nodes may fail", n.Reads)
	}
	survey(rebalance.Progress{Surveyed: true})
	v.kill(driveID(3, 0), driveID(3, 1))
	if u := v.operators[0].UpgradeStatus(t.Context()); u.MayStop || len(u.Wait) == 0 {
		t.Errorf("while a node is away: %+v", u)
	}
}

// TestUpgradeAdviceForUnrepairableShards covers shards corrupted by 0.2.0, which stay in its repair
// queue indefinitely.
func TestUpgradeAdviceForUnrepairableShards(t *testing.T) {
	for version, says := range map[string]bool{"0.2.0": true, "0.3.0": false} {
		u := Upgrade{Nodes: []ProgramStatus{{Version: "0.3.0"}, {Version: version}}}
		s := Status{Redundancy: Redundancy{AwaitingRepair: 1, MayFail: MayFail{Nodes: new(newTolerance(1, 1))}}}
		u.setMayStop(&s)
		if got := strings.Contains(strings.Join(u.Wait, "\n"), "continue with the upgrade"); u.MayStop || got != says {
			t.Errorf("beside %s: %+v", version, u)
		}
	}
}
