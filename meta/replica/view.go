package replica

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// groupView is what a leader knows of its group.
type groupView struct {
	GroupStatus
	config   *groupConfig
	informed bool // see loop.inform
	givenUp  map[uint64]bool
	progress uint64           // see replica.progress
	heard    map[uint64]heard // a learner is in it once it has begun
}

// caughtUpEntries is how many entries a learner may lack when it becomes a voter: it gets them
// while it is one already.
const caughtUpEntries = 256

// member is what is known of a raft ID; the zero value if it is none.
func (v *groupView) member(raftID uint64) (m MemberStatus) {
	if i := slices.IndexFunc(v.Members, func(m MemberStatus) bool { return m.RaftID == raftID }); i >= 0 {
		m = v.Members[i]
	}
	return m
}

func (v *groupView) caughtUp(raftID uint64) bool {
	m := v.member(raftID)
	return m.replicates() && m.Active && m.Match+caughtUpEntries >= v.Commit && m.Match > 0
}

// majorityWithout reports whether enough voters take part besides one. sure: those alone count that have shown it to this leader.
func (v *groupView) majorityWithout(raftID uint64, sure bool) bool {
	return majority(v.config.conf.Voters, func(voter uint64) bool {
		m := v.member(voter)
		_, spoken := v.givenUp[voter] // the leader votes for it
		return voter != raftID && (spoken || m.Active && !m.Lost && !(sure && m.Uninformed))
	})
}

// lookAt asks a group's leader how things stand.
func (h *Host) lookAt(ctx context.Context, group uint32) (*groupView, error) {
	var v *groupView
	leads := h.onLeader(ctx, group, func(l *loop, r *replica) { v = l.look(r) })
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if !leads {
		return nil, ErrNotLeader
	}
	return v, nil
}

// look is nil unless the replica leads.
func (l *loop) look(r *replica) *groupView {
	if !r.leads() {
		return nil
	}
	v := &groupView{GroupStatus{
		Group: r.group, Leader: l.drive.ID, LeaderRaftID: r.id, Term: r.hard.term, Commit: r.hard.commit, Last: r.st.last(),
		Joint: r.config.joint(),
	}, r.config, !r.unsettled.open, maps.Clone(r.givenUp), r.progress(), maps.Clone(r.heardFrom)}
	r.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		v.Members = append(v.Members, l.member(r, raftID, &p))
	})
	slices.SortFunc(v.Members, func(a, b MemberStatus) int { return cmp.Compare(a.RaftID, b.RaftID) })
	return v
}

// member is the one place that says how a member of a group is that is led here.
func (l *loop) member(r *replica, raftID uint64, p *tracker.Progress) MemberStatus {
	drive := r.config.members[raftID]
	m := MemberStatus{
		RaftID: raftID, Drive: drive, Voter: r.config.isVoter(raftID), Match: p.Match, State: p.State.String(),
		Active: l.active(r, raftID), Lost: r.lost[raftID], Restoring: l.tick < r.needy[raftID],
		Uninformed: r.unsettled.changed || p.Match < max(r.unsettled.spread, r.heardFrom[raftID].owes) || l.tick < r.spared[drive],
	}
	switch other := l.host.loopOf(drive); {
	case l.host.endedWith(drive) != nil, other == nil && l.cfg.Transport == nil:
		m.Active = false
	case other != nil && m.Voter: // no message is needed here
		here, over := other.running(r.group), other.over.Load() // in this order: a loop sets over before it ends its replicas, and they are not lost
		m.Active, m.Lost = m.Active && !over, !over && (here == nil || here.id != raftID || here.senseless())
		m.Restoring = !over && !m.Lost && here.applied.Load() == 0
	}
	m.Lost = m.Lost || m.Voter && r.config.learnerOn(drive) != 0 // that ends it when it begins, however well it answers until then
	m.Abandoned = r.speaksFor(raftID)
	m.Lost = m.Lost || m.Abandoned
	m.Reconfiguring = m.Uninformed && p.Match >= max(r.firstIndex, r.heardFrom[raftID].owes) && l.tick >= r.spared[drive]
	return m
}
