package replicaplan

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// slowReplicaGroups simulates replica moves that take minutes. A move starts over if it is left
// unattended for 30 seconds, because the leader removes the learner.
type slowReplicaGroups struct {
	*fakeGroups
	begun, left map[uint32]time.Time
}

func (s *slowReplicaGroups) MoveReplica(ctx context.Context, group uint32, _, _ id.Drive) error {
	if time.Since(s.left[group]) > 30*time.Second {
		s.begun[group] = time.Now()
	}
	defer func() { s.left[group] = time.Now() }()
	select {
	case <-time.After(time.Until(s.begun[group].Add(5 * time.Minute))):
		s.status.Groups[group].Members[0].Lost = false
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Slow moves in several groups must all complete, one after the other.
func TestSlowReplicaMovesComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 4, M: 2}, 7, 1)
		g := &slowReplicaGroups{&fakeGroups{}, map[uint32]time.Time{}, map[uint32]time.Time{}}
		for n := range uint32(4) {
			lost := replica.MemberStatus{RaftID: 1, Drive: w.driveIDs()[1], Voter: true, Active: true, Lost: true}
			g.status.Groups = append(g.status.Groups, replica.GroupStatus{Group: n, Members: []replica.MemberStatus{lost}})
		}
		b := w.newManager(g)
		since := map[memberKey]time.Time{}
		for begin := time.Now(); time.Since(begin) < time.Hour; time.Sleep(repairInterval) {
			b.repairReplicas(t.Context(), since)
		}
		if missing := b.missingReplicas(t.Context()); len(missing) > 0 {
			t.Errorf("%d of 4 are still missing after an hour", len(missing))
		}
	})
}

// moveRecorder records the targets of replica moves.
type moveRecorder struct {
	*fakeGroups
	to []id.Drive
}

func (r *moveRecorder) MoveReplica(_ context.Context, _ uint32, _, to id.Drive) error {
	r.to = append(r.to, to)
	return nil
}

// A group must have at most one replica per drive. The test covers a replica that is being rebuilt
// in place, and a drive that already has two replicas.
func TestReplicaTargetAvoidsMemberDrives(t *testing.T) {
	w := newTestEnv(t, erasure.Scheme{K: 4, M: 2}, 7, 1)
	drive := func(n int) id.Drive { return w.driveIDs()[n] }
	voter := func(raftID uint64, n int) replica.MemberStatus {
		return replica.MemberStatus{RaftID: raftID, Drive: drive(n), Voter: true}
	}
	rebuilding := []replica.MemberStatus{voter(1, 0), voter(2, 1), voter(3, 2), {RaftID: 4, Drive: drive(2)}}
	twice := []replica.MemberStatus{voter(1, 0), voter(2, 1), voter(3, 1)}
	w.layout.updateDrive(drive(0), setOffline)
	for _, c := range []struct {
		members []replica.MemberStatus
		missing int
	}{{rebuilding, 0}, {twice, 1}} {
		g := &moveRecorder{fakeGroups: &fakeGroups{}}
		g.status.Groups = []replica.GroupStatus{{Group: 1, Members: c.members}}
		b := w.newManager(g)
		if err := b.rebuildReplica(t.Context(), missingReplica{c.members[c.missing], 1, "a test"}); err != nil {
			t.Fatal(err)
		}
		if len(g.to) != 1 || g.to[0] == drive(0) || g.to[0] == drive(1) || g.to[0] == drive(2) {
			t.Errorf("%+v: replica %d moves to %v", c.members, c.members[c.missing].RaftID, g.to)
		}
	}
}

func TestMissingReplicaReplacement(t *testing.T) {
	const heard = "marked as lost but active" // its disk is hung, but heartbeats need no disk
	for what, c := range map[string]struct {
		change func(*cluster.DriveView)
		lost   bool // the drive reports that it lost the replica
		after  time.Duration
		moves  string // expected target: "" (no move), "same" or "other"
	}{
		"briefly offline":                    {setOffline, false, 10 * time.Second, ""},
		"offline for a long time":            {setOffline, false, 20 * time.Minute, "other"},
		"marked as lost":                     {setGone, false, 0, "other"},
		"the drive lost the replica":         {setOnline, true, 0, "same"},
		"alive but inactive":                 {setOnline, false, 10 * time.Second, ""},
		"alive but inactive for a long time": {setOnline, false, 20 * time.Minute, "same"},
		"failed a while ago":                 {func(d *cluster.DriveView) { d.Alive, d.Status.Out = false, true }, false, 2 * time.Minute, "other"},
		"failed just now":                    {func(d *cluster.DriveView) { d.Alive, d.Status.Out = false, true }, false, 10 * time.Second, ""},
		"draining with lost replica":         {func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING }, true, 0, "other"},
		heard:                                {setGone, false, 0, "other"},
	} {
		w := newTestEnv(t, erasure.Scheme{K: 4, M: 2}, 7, 1)
		l := w.layout
		g := &fakeGroups{}
		b := w.newManager(g)
		name := w.driveIDs()[1]
		var members []replica.MemberStatus
		for i := range 5 {
			members = append(members, replica.MemberStatus{RaftID: uint64(i + 1), Drive: w.driveIDs()[i], Voter: true, Active: i != 1 || what == heard, Lost: c.lost && i == 1})
		}
		g.status.Groups = []replica.GroupStatus{{Group: 1, Members: members}}
		l.updateDrive(name, c.change)
		since := map[memberKey]time.Time{}
		b.repairReplicas(t.Context(), since)
		b.cfg.Now, b.cfg.Monitor = func() time.Time { return time.Now().Add(c.after) }, fixedDowntime(c.after)
		b.repairReplicas(t.Context(), since)
		var got string
		for _, m := range g.moves[:min(1, len(g.moves))] {
			got = "other"
			if m.to == name {
				got = "same"
			} else if i := slices.IndexFunc(members, func(x replica.MemberStatus) bool { return x.Drive == m.to }); i >= 0 {
				t.Errorf("%s: moved to drive %s, which already has a replica", what, m.to)
			}
		}
		if got != c.moves {
			t.Errorf("%s: moves %q, want %q", what, got, c.moves)
		}
	}
}

// A move started by a previous leader is resumed rather than restarted on another drive.
func TestReplicaRebuildReusesExistingLearner(t *testing.T) {
	for _, n := range []int{5, 6} { // the two drives without a replica
		for _, takes := range []bool{true, false} {
			w := newTestEnv(t, erasure.Scheme{K: 4, M: 2}, 7, 1)
			l := w.layout
			g := &fakeGroups{}
			b := w.newManager(g)
			var members []replica.MemberStatus
			for i := range 5 {
				members = append(members, replica.MemberStatus{RaftID: uint64(i + 1), Drive: w.driveIDs()[i], Voter: true, Active: i != 1})
			}
			begun := w.driveIDs()[n]
			g.status.Groups = []replica.GroupStatus{{Group: 1, Members: append(members, replica.MemberStatus{RaftID: 6, Drive: begun})}}
			l.updateDrive(w.driveIDs()[1], setGone)
			if !takes {
				l.updateDrive(begun, setOffline)
			}
			b.repairReplicas(t.Context(), map[memberKey]time.Time{})
			if len(g.moves) != 1 || (g.moves[0].to == begun) != takes {
				t.Errorf("drive %d, accepts shards %t: moves = %+v", n, takes, g.moves)
			}
		}
	}
}

func TestReplicaTargetMaximizesSpread(t *testing.T) {
	w := newTestEnv(t, erasure.Scheme{K: 4, M: 2}, 9, 1)
	l := w.layout
	for i := range l.view.Drives { // three nodes of three drives
		l.view.Drives[i].Node = id.Node{byte(i/3 + 1)}
	}
	l.view.Nodes = l.view.Nodes[:3]
	f := shardmove.NewDriveSet(l.View())
	name := func(i int) id.Drive { return w.driveIDs()[i] }
	// The members are on nodes 1, 1, 2, 3 and 3. The member on node 2 is lost.
	members := []id.Drive{name(0), name(1), name(3), name(6), name(7)}
	for group := range uint32(17) {
		to, ok := shardmove.ReplicaTarget(f.Candidates(func(d id.Drive) bool { return d != name(3) }), group, members, name(3))
		if !ok || f.Drive(to).Node != (id.Node{2}) {
			t.Fatalf("group %d: to %s on node %v", group, to, f.Drive(to).Node)
		}
	}
	counts := map[id.Drive]int{}
	for group := range uint32(17) {
		to, _ := shardmove.ReplicaTarget(f.Candidates(f.AcceptsShards), group, members[:4], name(9-1))
		counts[to]++
	}
	if len(counts) < 2 {
		t.Errorf("all replicas go to one drive: %v", slices.Collect(maps.Keys(counts)))
	}
}

type move struct {
	group    uint32
	from, to id.Drive
}

// fakeGroups reports a fixed status and records the moves.
type fakeGroups struct {
	status replica.Status
	moves  []move
}

func (g *fakeGroups) IsLeader(uint32) bool                  { return true }
func (g *fakeGroups) Status(context.Context) replica.Status { return g.status }
func (g *fakeGroups) MoveReplica(_ context.Context, group uint32, from, to id.Drive) error {
	g.moves = append(g.moves, move{group, from, to})
	return nil
}
