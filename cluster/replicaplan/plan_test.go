package replicaplan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// margin returns how many more voters may fail.
func (m *roleModel) margin() int {
	return m.count(func(s raftgroup.MemberStatus) bool { return s.Voter && s.Active && !s.Lost }) - len(shardmove.Voters(&m.group))/2 - 1
}

// setAlive changes whether a drive and its member respond.
func (m *roleModel) setAlive(d *cluster.DriveView, alive bool) {
	d.Alive = alive
	for i := range m.group.Members {
		if s := &m.group.Members[i]; s.Drive == d.ID {
			s.Active = alive
		}
	}
}

func (m *roleModel) String() string {
	text := fmt.Sprintf("group %d, scheme %s, roles %t, downtime %s", m.group.Group, m.view.Scheme, m.drives().UsesRoles(), m.downtime)
	for _, d := range m.view.Drives {
		text += fmt.Sprintf("\n%x zone %q metadata %t %s alive %t full %t", d.ID[:2], d.Zone, d.Metadata, d.State, d.Alive, d.Status.ReadOnly)
		for _, s := range m.group.Members {
			if s.Drive == d.ID {
				text += fmt.Sprintf(": voter %t standby %t lost %t", s.Voter, s.Standby, s.Lost)
			}
		}
	}
	return text
}

// newRandomModel returns a cluster of unequal nodes, with or without zones and metadata drives.
func newRandomModel(t *testing.T, r *rand.Rand) *roleModel {
	metadata, withMetadata := make([]int, 1+r.IntN(6)), r.IntN(2)
	for n := range metadata {
		metadata[n] = withMetadata * r.IntN(3)
	}
	m, zones := newRoleModel(t, r.Uint32N(17), max(3, 8/len(metadata)), metadata...), 1+r.IntN(4)
	for range r.IntN(len(m.view.Drives) - 2) {
		i := r.IntN(len(m.view.Drives))
		m.view.Drives = slices.Delete(m.view.Drives, i, i+1)
	}
	for i := range m.view.Drives {
		m.view.Drives[i].Zone = fmt.Sprint(int(m.view.Drives[i].Node[0]) % zones)
	}
	m.group.Members = nil
	for _, i := range r.Perm(len(m.view.Drives))[:replica.ReplicationFactor(len(m.view.Drives), 2)] {
		m.setRole(m.view.Drives[i].ID, replica.Voter)
	}
	return m
}

// disturb applies a random event, unless the event would cost the group its quorum.
func (m *roleModel) disturb(r *rand.Rand) {
	d := &m.view.Drives[r.IntN(len(m.view.Drives))]
	member := slices.IndexFunc(m.group.Members, func(s raftgroup.MemberStatus) bool { return s.Drive == d.ID })
	mayFail := m.margin() > 0 || member < 0 || !m.group.Members[member].Voter
	switch event := r.IntN(9); {
	case event == 0:
		m.view.Scheme, m.view.SchemeSet = erasure.Scheme{K: 2, M: r.IntN(5)}, m.now
	case d.State == metapb.Drive_GONE:
	case event == 1:
		d.State = metapb.Drive_DRAINING
	case event == 2:
		d.Status.ReadOnly = !d.Status.ReadOnly
	case event == 3:
		m.setAlive(d, true)
	case event == 4 && mayFail:
		m.setAlive(d, false)
	case event == 5 && mayFail:
		m.setAlive(d, false)
		d.State = metapb.Drive_GONE
	case event == 6 && mayFail && member >= 0 && d.Alive:
		m.group.Members[member].Lost = true
	case event == 7 && member < 0: // a move was interrupted
		m.group.Members = append(m.group.Members, raftgroup.MemberStatus{Drive: d.ID, Active: d.Alive})
	case event == 8:
		m.downtime = time.Duration(r.IntN(2)) * time.Hour
	}
}

// runToFixedPoint applies steps until none is possible, and returns the final verdict.
func (m *roleModel) runToFixedPoint(counts map[id.Drive]int) step {
	start, lowest := m.margin(), m.margin()
	before, members := *m, slices.Clone(m.group.Members)
	before.group.Members = members
	for steps := 0; ; steps++ {
		s := newSituation(m.view, &m.group, m.downtime)
		s.counts = counts
		next := s.next()
		if !next.isChange() {
			if lowest < min(start, m.margin()) || m.margin() < min(start, (s.wantedVoters()-1)/2) {
				m.t.Fatalf("the margin went from %d over %d to %d\nfrom %s\nto %s", start, lowest, m.margin(), &before, m)
			}
			return next
		}
		adds := next.action == move || next.role == replica.Voter || next.role == replica.Standby && !s.hasCopy(next.to)
		if steps > 60 || adds && (!s.drives.Alive(next.to) || !s.isStaying(next.to) || !s.hasCopy(next.to) && !s.drives.AcceptsReplicas(next.to)) {
			m.t.Fatalf("step %d is %+v\nfrom %s\nat %s", steps, next, &before, m)
		}
		m.apply(next)
		lowest = min(lowest, m.margin())
	}
}

// findBetterVoters searches all sets of drives for voters that the group could have instead, and
// that would be an improvement. It returns nil if there are none.
func (m *roleModel) findBetterVoters() []id.Drive {
	drives, voters, standbys := m.drives(), shardmove.Voters(&m.group), shardmove.Standbys(&m.group)
	want := newSituation(m.view, &m.group, 0).wantedVoters()
	if _, copies := drives.DesiredReplicaCounts(); copies > 0 && len(voters) >= minVoters {
		want = max(want, minVoters) // the group is blocked, so its metadata drive is not usable
	}
	possible := slices.Clone(voters)
	for _, d := range m.view.Drives {
		usable := drives.AcceptsReplicas(d.ID) || d.Alive && d.State == metapb.Drive_ACTIVE && slices.Contains(standbys, d.ID)
		if usable && !slices.Contains(voters, d.ID) {
			possible = append(possible, d.ID)
		}
	}
	score := func(set []id.Drive) []int { // lower is better
		alive, leaving := 0, 0
		for _, d := range set {
			lost := slices.ContainsFunc(m.group.Members, func(s raftgroup.MemberStatus) bool { return s.Drive == d && s.Lost })
			if drives.Alive(d) && (!lost || drives.Disposition(d) == shardmove.Staying) {
				alive++
			}
			if drives.Disposition(d) == shardmove.Leaving {
				leaving++
			}
		}
		margin := min(alive-len(set)/2-1, (want-1)/2)
		if m.count(func(s raftgroup.MemberStatus) bool { return s.Voter && !s.Healthy() }) > 0 {
			return []int{-margin}
		}
		return []int{-margin, max(0, len(set)-want), leaving}
	}
	current := score(voters)
	for bits := 1; bits < 1<<len(possible); bits++ {
		var set []id.Drive
		for i, d := range possible {
			if bits>>i&1 == 1 {
				set = append(set, d)
			}
		}
		allowed := len(set) == want || drives.UsesRoles() && len(set) < want && len(set) >= min(minVoters, len(voters)) && len(set)%2 == 1
		// A drain must not reduce the number of voters below the wanted number.
		if allowed && slices.Compare(score(set), current) < 0 && (len(set) >= min(want, len(voters)) || len(current) == 1) {
			return set
		}
	}
	return nil
}

// checkComplete verifies a group for which nothing is planned.
func (m *roleModel) checkComplete(counts map[id.Drive]int, r *rand.Rand) {
	drives := m.drives()
	strays := m.count(func(s raftgroup.MemberStatus) bool {
		return drives.Disposition(s.Drive) != shardmove.Staying || s.Lost || !s.Active && m.downtime > 0
	})
	if strays > 0 || drives.UsesRoles() && !drives.HasDesiredReplicas(&m.group) {
		m.t.Fatalf("nothing is planned for %s", m)
	}
	if d := &m.view.Drives[r.IntN(len(m.view.Drives))]; d.Alive && m.downtime == 0 {
		m.setAlive(d, false)
		s := newSituation(m.view, &m.group, 0)
		if s.counts = counts; s.next().isChange() {
			m.t.Fatalf("a brief outage of drive %x causes %+v in %s", d.ID[:2], s.next(), m)
		}
		m.setAlive(d, true)
	}
}

func TestPlanReachesFixedPointInRandomClusters(t *testing.T) {
	verdicts := map[action]int{}
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		m, counts := newRandomModel(t, r), map[id.Drive]int{}
		for _, d := range m.view.Drives {
			counts[d.ID] = r.IntN(6)
		}
		for range 6 {
			last := m.runToFixedPoint(counts)
			verdicts[last.action]++
			if _, learner := shardmove.Learner(&m.group); learner && last.action != postpone {
				t.Fatalf("a learner remains in %s", m)
			}
			switch {
			case last.action == nothing:
				m.checkComplete(counts, r)
			case last.action == postpone && (m.group.Stable() || m.downtime > 0):
				t.Fatalf("a change is postponed for no reason in %s", m)
			case last.action == blocked && len(m.view.Drives) <= 10 && (m.group.Stable() || m.downtime > 0):
				if better := m.findBetterVoters(); better != nil {
					t.Fatalf("%s, but the voters could be %v in %s", last.reason, better, m)
				}
			}
			for range 1 + r.IntN(4) {
				m.disturb(r)
			}
		}
	}
	if min(verdicts[nothing], verdicts[postpone], verdicts[blocked]) < 100 {
		t.Errorf("too few cases for some verdicts: %v", verdicts)
	}
}

func TestGroupWithDeadVotersShrinks(t *testing.T) {
	m := newRoleModel(t, 1, 6, 0)
	for _, voter := range shardmove.Voters(&m.group)[3:] {
		d := m.drives().Drive(voter)
		m.setAlive(d, false)
		d.State = metapb.Drive_GONE
	}
	m.view.Scheme, m.view.SchemeSet, m.view.Settings = erasure.Scheme{K: 2, M: 2}, m.now, &metapb.Settings{RebalancePaused: true}
	if last := m.runToFixedPoint(nil); len(m.group.Members) != 3 || m.margin() != 1 {
		t.Errorf("%+v in %s", last, m)
	}
}

func TestLostDriveDoesNotLeaveSingleVoter(t *testing.T) {
	m := newRoleModel(t, 1, 3, 0)
	m.view.Scheme, m.view.SchemeSet = erasure.Scheme{K: 1, M: 1}, m.now
	m.setAlive(&m.view.Drives[2], false)
	m.view.Drives[2].State = metapb.Drive_GONE
	if next := m.next(); next.action != blocked {
		t.Errorf("step: %+v", next)
	}
}
