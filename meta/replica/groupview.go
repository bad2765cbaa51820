package replica

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"holdfast/meta/raftgroup"
)

// groupView is a copy of a leader's information about its group.
type groupView struct {
	raftgroup.GroupStatus
	config     *raftgroup.Config
	announced  bool                   // see loop.announceMembership
	progress   uint64                 // see replica.learnerProgress
	contacts   map[uint64]peerContact // includes a learner only once it has responded
	nextRaftID uint64
}

// maxPromotionLag is the maximum number of entries by which a learner may lag when it is promoted.
// The learner receives the remaining entries after it has become a voter.
const maxPromotionLag = 256

// member returns the status of raftID, or the zero value if it is not a member.
func (v *groupView) member(raftID uint64) (status raftgroup.MemberStatus) {
	if i := slices.IndexFunc(v.Members, func(status raftgroup.MemberStatus) bool { return status.RaftID == raftID }); i >= 0 {
		status = v.Members[i]
	}
	return status
}

func (v *groupView) isCaughtUp(raftID uint64) bool {
	m := v.member(raftID)
	if m.Standby {
		return m.IsReplicating() && m.IsCaughtUpStandby()
	}
	return m.IsReplicating() && m.Active && m.Match+maxPromotionLag >= v.Commit && m.Match > 0
}

// hasQuorumWithout reports whether the available voters form a quorum without raftID. If strict is
// true, only voters that have caught up with this leader count.
func (v *groupView) hasQuorumWithout(raftID uint64, strict bool) bool {
	return raftgroup.IsQuorum(v.config.Conf.Voters, func(voter uint64) bool {
		m := v.member(voter)
		return voter != raftID && m.Active && !m.Lost && !(strict && m.Uninformed)
	})
}

// fetchGroupView returns the local leader's view of a group.
func (h *Host) fetchGroupView(ctx context.Context, group uint32) (*groupView, error) {
	var v *groupView
	leads := h.runOnLeader(ctx, group, func(l *loop, r *replica) { v = l.leaderView(r) })
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if !leads {
		return nil, ErrNotLeader
	}
	return v, nil
}

// leaderView returns the group as seen by r, or nil if r is not the leader.
func (l *loop) leaderView(r *replica) *groupView {
	if !r.isLeader() {
		return nil
	}
	v := &groupView{raftgroup.GroupStatus{
		Group: r.group, Leader: l.drive.ID, LeaderRaftID: r.id, Term: r.hard.Term, Commit: r.hard.Commit, Last: r.st.Last(),
		Joint: r.config.IsJoint(), Recoveries: r.config.Lineage.Recoveries,
	}, r.config, !r.membership.unannounced, r.learnerProgress(), maps.Clone(r.contacts), max(r.config.Next, r.foreignRaftID+1)}
	r.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		v.Members = append(v.Members, l.memberStatus(r, raftID, &p))
	})
	slices.SortFunc(v.Members, func(a, b raftgroup.MemberStatus) int { return cmp.Compare(a.RaftID, b.RaftID) })
	return v
}

// memberStatus computes the status of a member of the group that r leads. All decisions that depend
// on a member's health use this status.
func (l *loop) memberStatus(r *replica, raftID uint64, p *tracker.Progress) raftgroup.MemberStatus {
	drive := r.config.Members[raftID]
	m := raftgroup.MemberStatus{
		RaftID: raftID, Drive: drive, Voter: r.config.IsVoter(raftID), Match: p.Match, State: p.State.String(),
		Active: l.isActive(r, raftID), Lost: r.reportedLost[raftID], Restoring: l.tick < r.awaitingState[raftID],
		Uninformed: r.membership.changed || p.Match < max(r.membership.announceIndex, r.contacts[raftID].catchUpIndex) || l.tick < r.removalApproved[drive],
	}
	if m.Standby = r.config.IsStandby(raftID); m.Standby {
		m.Lag = l.standbyLag(r, raftID)
	}
	switch other := l.host.driveLoop(drive); {
	case l.host.driveError(drive) != nil, other == nil && l.cfg.Transport == nil:
		m.Active = false
	case other != nil && m.Voter: // a local member can be inspected directly
		// Read the exited flag last. A loop sets the flag before it stops its replicas, and those
		// replicas must not be reported as lost.
		local, exited := other.runningReplica(r.group), other.exited.Load()
		m.Active, m.Lost = m.Active && !exited, !exited && (local == nil || local.id != raftID || local.hasInvalidState())
		m.Restoring = !exited && !m.Lost && local.applied.Load() == 0
	}
	// A learner on the same drive will replace this voter when it is created, so the voter counts
	// as lost even if it is healthy now.
	m.Lost = m.Lost || m.Voter && r.config.LearnerOnDrive(drive) != 0
	m.Reconfiguring = m.Uninformed && p.Match >= max(r.firstIndex, r.contacts[raftID].catchUpIndex) && l.tick >= r.removalApproved[drive]
	return m
}
