package replicaplan

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// A group must have at most one replica per drive. The test covers a replica that is being rebuilt
// in place, and a drive that already has two replicas.
func TestReplicaTargetAvoidsMemberDrives(t *testing.T) {
	w := newTestEnv(t, erasure.Scheme{K: 4, M: 2}, 7, 1)
	drive := func(n int) id.Drive { return w.driveIDs()[n] }
	voter := func(raftID uint64, n int) raftgroup.MemberStatus {
		return raftgroup.MemberStatus{RaftID: raftID, Drive: drive(n), Voter: true}
	}
	rebuilding := []raftgroup.MemberStatus{voter(1, 0), voter(2, 1), voter(3, 2), {RaftID: 4, Drive: drive(2)}}
	twice := []raftgroup.MemberStatus{voter(1, 0), voter(2, 1), voter(3, 1)}
	w.layout.updateDrive(drive(0), setOffline)
	for _, c := range []struct {
		members []raftgroup.MemberStatus
		missing int
	}{{rebuilding, 0}, {twice, 1}} {
		g := raftgroup.GroupStatus{Group: 1, Members: c.members}
		if to := newSituation(w.layout.View(), &g, time.Hour).replacement(c.members[c.missing].Drive); to.IsZero() || slices.Contains(shardmove.Voters(&g), to) {
			t.Errorf("%+v: replica %d moves to %v", c.members, c.members[c.missing].RaftID, to)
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
		name := w.driveIDs()[1]
		var members []raftgroup.MemberStatus
		for i := range 5 {
			members = append(members, raftgroup.MemberStatus{RaftID: uint64(i + 1), Drive: w.driveIDs()[i], Voter: true, Active: i != 1 || what == heard, Lost: c.lost && i == 1})
		}
		g := raftgroup.GroupStatus{Group: 1, Members: members}
		l.updateDrive(name, c.change)
		var got string
		if m := newSituation(l.View(), &g, c.after).next(); m.isChange() {
			got = "other"
			if m.to == name {
				got = "same"
			} else if i := slices.IndexFunc(members, func(x raftgroup.MemberStatus) bool { return x.Drive == m.to }); i >= 0 {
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
			var members []raftgroup.MemberStatus
			for i := range 5 {
				members = append(members, raftgroup.MemberStatus{RaftID: uint64(i + 1), Drive: w.driveIDs()[i], Voter: true, Active: i != 1})
			}
			begun := w.driveIDs()[n]
			g := raftgroup.GroupStatus{Group: 1, Members: append(members, raftgroup.MemberStatus{RaftID: 6, Drive: begun})}
			l.updateDrive(w.driveIDs()[1], setGone)
			if !takes {
				l.updateDrive(begun, setOffline)
			}
			if next := newSituation(l.View(), &g, 0).next(); next.action != move || (next.to == begun) != takes {
				t.Errorf("drive %d, accepts shards %t: step = %+v", n, takes, next)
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
	l.view.Drives[3].Alive, l.view.Drives[8].Alive = false, false
	f := shardmove.NewDriveSet(l.View())
	replace := func(group uint32, voters []id.Drive, from id.Drive) id.Drive {
		g := raftgroup.GroupStatus{Group: group}
		for _, d := range voters {
			g.Members = append(g.Members, raftgroup.MemberStatus{Drive: d, Voter: true})
		}
		return newSituation(f.View, &g, time.Hour).replacement(from)
	}
	name := func(i int) id.Drive { return w.driveIDs()[i] }
	// The members are on nodes 1, 1, 2, 3 and 3. The member on node 2 is lost.
	members := []id.Drive{name(0), name(1), name(3), name(6), name(7)}
	for group := range uint32(17) {
		to := replace(group, members, name(3))
		if to.IsZero() || f.Drive(to).Node != (id.Node{2}) {
			t.Fatalf("group %d: to %s on node %v", group, to, f.Drive(to).Node)
		}
	}
	counts := map[id.Drive]int{}
	for group := range uint32(17) {
		to := replace(group, members[:4], name(8))
		counts[to]++
	}
	if len(counts) < 2 {
		t.Errorf("all replicas go to one drive: %v", slices.Collect(maps.Keys(counts)))
	}
}

// Slow rebuilds in several groups must all complete, and must not wait for a slow move or for the
// end of a pause.
func TestSlowRebuildsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 6, 1)
		drives := w.driveIDs()
		r := newFakeReplicas(t, 3, 3, drives[:3])
		r.moveDuration = 70 * time.Minute
		_, stop := w.startLeaders(r, 1)
		defer stop()
		w.layout.updateDrive(drives[1], setDraining)
		w.waitFor("a move has begun", func() bool { return r.moveCount() > 0 })
		w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{RebalancePaused: true} })
		w.layout.updateDrive(drives[0], setGone)
		for left := 2; left >= 0; left-- {
			time.Sleep(r.moveDuration + 10*time.Second)
			if n, job := r.countsByDrive()[drives[0]], w.runner.Statuses()[0]; n != left || job.State == jobs.Stalled || job.LastError != "" {
				t.Fatalf("%d replicas are on the lost drive, want %d; job status: %+v", n, left, job)
			}
		}
	})
}

func TestBlockedGroupMakesJobFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 1}, 3, 1)
		r := newFakeReplicas(t, 17, 3, w.driveIDs())
		_, stop := w.startLeaders(r, 1)
		defer stop()
		w.layout.updateDrive(w.driveIDs()[1], setGone)
		time.Sleep(6 * time.Minute)
		if job := w.runner.Statuses()[0]; job.State != jobs.Failing || !strings.Contains(job.LastError, "add a drive") {
			t.Errorf("job status: %+v", job)
		}
		w.addNode(1)
		w.waitFor("the job is idle", func() bool { return w.runner.Statuses()[0].State == jobs.Idle })
		if n := r.countsByDrive()[w.driveIDs()[1]]; n > 0 {
			t.Errorf("%d replicas are on the lost drive", n)
		}
	})
}

// The voter that an interrupted repair was replacing can return.
func TestLearnerOfUnneededRepairIsRemoved(t *testing.T) {
	m := newRoleModel(t, 1, 6, 0)
	free := slices.IndexFunc(m.view.Drives, func(d cluster.DriveView) bool { return !slices.Contains(shardmove.Voters(&m.group), d.ID) })
	m.group.Members = append(m.group.Members, raftgroup.MemberStatus{Drive: m.view.Drives[free].ID, Active: true})
	s := newSituation(m.view, &m.group, 0)
	s.settled = false
	if next := s.next(); next.action != cancelMove {
		t.Errorf("step: %+v", next)
	}
}
