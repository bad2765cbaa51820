package replicaplan

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// roleModel applies the planned steps to the status of one group.
type roleModel struct {
	t        *testing.T
	view     *cluster.View
	group    raftgroup.GroupStatus
	now      time.Time
	downtime time.Duration // of all offline drives
}

// newRoleModel returns a 4+2 cluster whose group has five voters on data drives. Node n has
// metadata[n] metadata drives.
func newRoleModel(t *testing.T, group uint32, dataPerNode int, metadata ...int) *roleModel {
	m := &roleModel{t: t, view: &cluster.View{Scheme: erasure.Scheme{K: 4, M: 2}}, group: raftgroup.GroupStatus{Group: group}, now: time.Unix(1e9, 0)}
	for n, count := range metadata {
		node := id.Node{byte(n + 1)}
		m.view.Nodes = append(m.view.Nodes, cluster.NodeView{ID: node, Storage: true, Alive: true})
		for d := range dataPerNode + count {
			v := cluster.DriveView{ID: id.Drive{byte(n + 1), byte(d)}, Node: node, Alive: true, Metadata: d >= dataPerNode, CapacityBytes: 1}
			v.Status.Path = fmt.Sprint("/", d)
			m.view.Drives = append(m.view.Drives, v)
		}
	}
	for _, d := range placement.Replicas(m.view.Candidates(), group, 5) {
		m.setRole(d, replica.Voter)
	}
	return m
}

func (m *roleModel) drives() *shardmove.DriveSet { return shardmove.NewDriveSet(m.view) }

func (m *roleModel) setRole(d id.Drive, role replica.Role) {
	g := &m.group
	g.Members = slices.DeleteFunc(g.Members, func(s raftgroup.MemberStatus) bool { return s.Drive == d })
	if role != replica.NoRole {
		g.Members = append(g.Members, raftgroup.MemberStatus{Drive: d, Voter: role == replica.Voter, Standby: role == replica.Standby, Active: true, Match: 1})
	}
	g.Leader = shardmove.Voters(g)[0]
}

func (m *roleModel) next() step { return newSituation(m.view, &m.group, m.downtime).next() }

func (m *roleModel) apply(s step) {
	switch s.action {
	case move:
		m.setRole(s.to, replica.Voter)
		if s.from != s.to {
			m.setRole(s.from, replica.NoRole)
		}
	case setRole:
		m.setRole(s.to, s.role)
	case cancelMove:
		learner, _ := shardmove.Learner(&m.group)
		m.setRole(learner, replica.NoRole)
	default:
	}
}

func (m *roleModel) count(match func(raftgroup.MemberStatus) bool) (n int) {
	for _, s := range m.group.Members {
		if match(s) {
			n++
		}
	}
	return n
}

// converge applies steps until the group is done, and returns its members as "voters on metadata
// drives + voters on data drives + standbys". It fails if a step leaves fewer than three replicas on
// data drives.
func (m *roleModel) converge() string {
	m.t.Helper()
	drives := m.drives()
	onData := func(s raftgroup.MemberStatus) bool { return !drives.IsMetadata(s.Drive) }
	for steps := 0; ; steps++ {
		step, before := m.next(), m.count(onData)
		if step.action == nothing {
			break
		}
		if !step.isChange() || steps > 30 {
			m.t.Fatalf("no progress after %d steps: %+v: %+v", steps, step, m.group.Members)
		}
		if m.apply(step); m.count(onData) < min(3, before) && step.priority != forSafety {
			m.t.Fatalf("step %+v leaves too few copies: %+v", step, m.group.Members)
		}
	}
	standbys := len(shardmove.Standbys(&m.group))
	return fmt.Sprintf("%d+%d+%d", len(m.group.Members)-m.count(onData), m.count(onData)-standbys, standbys)
}

func (m *roleModel) expect(want string) {
	m.t.Helper()
	if got := m.converge(); got != want {
		m.t.Errorf("members are %s, want %s", got, want)
	}
}

func TestRolesMoveToMetadataDrivesAndBack(t *testing.T) {
	for _, c := range []struct {
		data     int
		metadata []int
		want     string
	}{
		{6, []int{1}, "1+0+3"}, {6, []int{2}, "2+1+2"}, {6, []int{3}, "3+0+3"},
		{2, []int{1, 1, 1, 1}, "3+0+3"}, {2, []int{2, 2, 2, 2}, "5+0+3"}, {2, []int{1, 0, 0, 0}, "1+2+1"},
	} {
		for group := range uint32(17) {
			m := newRoleModel(t, group, c.data, c.metadata...)
			m.expect(c.want)
			for i := range m.view.Drives {
				if d := &m.view.Drives[i]; d.Metadata {
					d.State = metapb.Drive_DRAINING
				}
			}
			m.expect("0+5+0")
		}
	}
}

func TestRolesAreNotManagedWithoutMetadataDrives(t *testing.T) {
	m := newRoleModel(t, 1, 6, 0)
	m.setRole(m.group.Leader, replica.NoRole)
	if m.next().action == setRole {
		t.Error("the number of voters would change")
	}
}

func TestLosingOneOfTwoMetadataDrivesKeepsThreeVoters(t *testing.T) {
	m := newRoleModel(t, 1, 6, 2)
	m.expect("2+1+2")
	lost := &m.view.Drives[7]
	lost.State, lost.Alive = metapb.Drive_GONE, false
	next := m.next()
	to := next.to
	if next.action != move || !slices.Contains(shardmove.Standbys(&m.group), to) {
		t.Fatalf("the replacement %s is not a standby", to)
	}
	m.setRole(to, replica.Voter)
	m.setRole(lost.ID, replica.NoRole)
	m.expect("1+2+1")
	lost.Removed = true
	m.expect("1+0+3")
}

func TestOfflineStandbyIsReplacedAfterTimeout(t *testing.T) {
	m := newRoleModel(t, 1, 6, 1)
	m.expect("1+0+3")
	offline := m.drives().Drive(shardmove.Standbys(&m.group)[0])
	offline.Alive, offline.Since = false, m.now
	for _, wantKept := range []bool{true, false} {
		m.expect("1+0+3")
		if kept := slices.Contains(shardmove.Standbys(&m.group), offline.ID); kept != wantKept {
			t.Errorf("after %s, standby kept = %t", m.downtime, kept)
		}
		m.downtime = 15 * time.Minute
	}
}

func TestVotersWaitWhileRebalancingIsPaused(t *testing.T) {
	m := newRoleModel(t, 1, 6, 1)
	m.view.Settings = &metapb.Settings{RebalancePaused: true}
	if step := m.next(); step.action != paused {
		t.Errorf("step: %+v", step)
	}
}

func TestVotersFollowTheScheme(t *testing.T) {
	for group := range uint32(17) {
		m := newRoleModel(t, group, 2, 0, 0, 0, 0, 0, 0)
		m.view.SchemeSet = m.now
		for _, c := range []struct {
			parity int
			want   string
		}{{4, "0+9+0"}, {1, "0+3+0"}, {3, "0+7+0"}, {0, "0+3+0"}} {
			m.view.Scheme.M = c.parity
			m.expect(c.want)
			if nodes := crowdingScorer(m.view.Candidates())(shardmove.Voters(&m.group)) & 0xffff; c.parity < 3 && nodes != 3 {
				t.Errorf("group %d: voters share a node: %+v", group, m.group.Members)
			}
		}
	}
}

func TestVotersWithMetadataDrivesFollowTheScheme(t *testing.T) {
	m := newRoleModel(t, 1, 2, 2, 2, 2, 2)
	m.expect("5+0+3")
	m.view.Scheme.M = 3
	m.expect("7+0+4")
	m.view.Scheme.M = 2
	m.expect("5+0+3")
}

func TestSingleVoterCopiesItsStateBeforeItPromotes(t *testing.T) {
	m := newRoleModel(t, 1, 2, 0, 0, 0)
	for _, d := range shardmove.Voters(&m.group)[1:] {
		m.setRole(d, replica.NoRole)
	}
	m.view.SchemeSet = m.now
	for _, want := range []replica.Role{replica.Standby, replica.Standby, replica.Voter, replica.Voter} {
		step := m.next()
		if step.role != want {
			t.Fatalf("step %+v, want role %s", step, want)
		}
		if want == replica.Voter && !slices.Contains(shardmove.Standbys(&m.group), step.to) {
			t.Fatalf("the new voter %s has no copy", step.to)
		}
		m.apply(step)
	}
	m.expect("0+5+0")
}

func TestSingleReplicasAreNotSpread(t *testing.T) {
	m := newRoleModel(t, 0, 2, 0, 0, 0)
	first := m.view.Drives[0].ID
	for group := range uint32(17) {
		g := raftgroup.GroupStatus{Group: group, Members: []raftgroup.MemberStatus{{Drive: first, Voter: true, Active: true}}}
		s := newSituation(m.view, &g, 0)
		s.counts = map[id.Drive]int{first: 17}
		if next := s.next(); next.action != nothing {
			t.Errorf("group %d moves to %s", group, next.to)
		}
	}
}

func TestVotersWaitForEnoughDrives(t *testing.T) {
	countVoters := func(m *roleModel) int {
		for range 20 {
			if step := m.next(); step.isChange() {
				m.apply(step)
			}
		}
		return len(shardmove.Voters(&m.group))
	}
	growing := newRoleModel(t, 1, 1, 0, 0, 0)
	growing.view.SchemeSet, growing.view.Scheme = growing.now, erasure.Scheme{K: 2, M: 1}
	growing.group.Members = nil
	growing.setRole(growing.view.Drives[0].ID, replica.Voter)
	growing.view.Drives[2].Alive = false
	if n := countVoters(growing); n != 1 {
		t.Errorf("with one of three drives offline, a single voter became %d", n)
	}

	draining := newRoleModel(t, 1, 1, 0, 0, 0, 0, 0, 0, 0)
	draining.view.SchemeSet = draining.now
	voters := shardmove.Voters(&draining.group)
	for i := range draining.view.Drives {
		d := &draining.view.Drives[i]
		if n := slices.Index(voters, d.ID); n < 0 {
			d.Alive = false
		} else if n >= 2 {
			d.State = metapb.Drive_DRAINING
		}
	}
	if n := countVoters(draining); n != 3 {
		t.Errorf("with two usable drives, a drain left %d voters, want 3", n)
	}
}
