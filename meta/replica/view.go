package replica

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// groupView is a copy of a leader's information about its group.
type groupView struct {
	GroupStatus
	config   *groupConfig
	informed bool // see loop.announceMembership
	givenUp  map[uint64]bool
	progress uint64           // see replica.learnerProgress
	heard    map[uint64]heard // includes a learner only once it has responded
}

// maxPromotionLag is the maximum number of entries by which a learner may lag when it is promoted.
// It receives them as a voter.
const caughtUpEntries = 256

// member returns the status of raftID, or the zero value if it is not a member.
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

// hasQuorumWithout reports whether the available voters form a quorum without raftID. If strict is
// true, only voters that have caught up with this leader count.
func (v *groupView) majorityWithout(raftID uint64, sure bool) bool {
	return majority(v.config.conf.Voters, func(voter uint64) bool {
		m := v.member(voter)
		_, spoken := v.givenUp[voter] // the leader votes on its behalf
		return voter != raftID && (spoken || m.Active && !m.Lost && !(sure && m.Uninformed))
	})
}

// fetchGroupView returns the local leader's view of a group.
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

// leaderView returns the group as seen by r, or nil if r is not the leader.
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

// memberStatus computes the status of a member of the group that r leads. All health decisions
// about members are based on it.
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
	case other != nil && m.Voter: // a local member can be inspected directly
		// order matters: a loop sets exited before it stops its replicas, which must not be
		// reported as lost
		here, over := other.running(r.group), other.over.Load()
		m.Active, m.Lost = m.Active && !over, !over && (here == nil || here.id != raftID || here.senseless())
		m.Restoring = !over && !m.Lost && here.applied.Load() == 0
	}
	// creating the learner will drop this voter, even if it is healthy now
	m.Lost = m.Lost || m.Voter && r.config.learnerOn(drive) != 0
	m.Abandoned = r.speaksFor(raftID)
	m.Lost = m.Lost || m.Abandoned
	m.Reconfiguring = m.Uninformed && p.Match >= max(r.firstIndex, r.heardFrom[raftID].owes) && l.tick >= r.spared[drive]
	return m
}
