package replica

import (
	"context"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
)

// Role specifies how a drive participates in a group.
type Role uint8

const (
	// NoRole means that the drive has no replica of the group.
	NoRole Role = iota
	// Voter means that the drive's replica counts toward the quorum.
	Voter
	// Standby means that the drive's replica does not vote and is written in batches. Standbys
	// require protocol level release.MetadataDrives.
	Standby
)

func (r Role) String() string { return [...]string{"none", "voter", "standby"}[r] }

// SetRole adds, promotes, demotes or removes the group's replica on a drive. Unlike MoveReplica, it
// can change the number of voters. It returns once the change is committed and any new replica has
// caught up. A ready voter is demoted or removed only while all other voters are ready too. Any
// other voter is removed as soon as the ready voters form a quorum without it. The last voter is
// never demoted or removed.
//
// Like MoveReplica, SetRole must be called on the leader's host. If it is interrupted, calling it
// again resumes the change.
func (h *Host) SetRole(ctx context.Context, group uint32, drive id.Drive, role Role) error {
	return h.changeMembership(ctx, group, func(_ context.Context, v *groupView) (done bool, err error) {
		c := v.config
		switch voter := c.VoterOnDrive(drive); {
		case c.IsJoint():
			return false, nil
		case voter == 0:
			return h.advanceNonVoter(v, drive, role), nil
		case role == Voter:
			return true, nil
		default:
			return false, h.advanceDemotion(v, voter, role)
		}
	})
}

// advanceNonVoter performs the next step of SetRole for a drive that does not hold a voter. It
// reports whether the drive has the requested role.
func (h *Host) advanceNonVoter(v *groupView, drive id.Drive, role Role) (done bool) {
	c := v.config
	learner := c.LearnerOnDrive(drive)
	switch {
	case learner == 0 && role == NoRole:
		return true
	case learner == 0:
		h.proposeRoleChange(v, pb.ConfChangeAddLearnerNode, v.nextRaftID, raftgroup.EncodeAddedMember(v.nextRaftID, drive), role)
	case role == NoRole || v.member(learner).Lost:
		h.proposeRoleChange(v, pb.ConfChangeRemoveNode, learner, nil, NoRole)
	case role == Standby && !c.IsStandby(learner):
		h.proposeRoleChange(v, pb.ConfChangeAddLearnerNode, learner, nil, role)
	case !v.isCaughtUp(learner) || v.member(learner).Uninformed:
	case role == Standby:
		return true
	default:
		h.proposeRoleChange(v, pb.ConfChangeAddNode, learner, nil, role)
	}
	return false
}

// advanceDemotion performs the next step in removing a voter or demoting it to a standby.
func (h *Host) advanceDemotion(v *groupView, voter uint64, role Role) error {
	unavailable := func(m raftgroup.MemberStatus) bool { return m.Voter && (m.UnavailableReason() != "" || m.Restoring) }
	isReady := func(raftID uint64) bool { m := v.member(raftID); return m.Ready() }
	others := slices.DeleteFunc(slices.Clone(v.config.Conf.Voters), func(raftID uint64) bool { return raftID == voter })
	m := v.member(voter)
	// Removing a voter that contributes nothing to the quorum cannot reduce the fault tolerance.
	dispensable := role == NoRole && !m.Ready() && raftgroup.IsQuorum(others, isReady)
	switch {
	case len(others) == 0:
		return kind.New(kind.Conflict, "cannot remove the only voter of group %d", v.Group)
	case !dispensable && slices.ContainsFunc(v.Members, unavailable) && !unavailable(m):
		return kind.New(kind.Conflict, "cannot remove a voter from group %d while any voter is unavailable", v.Group)
	case !dispensable && !v.Stable():
	case voter == v.LeaderRaftID:
		h.requestStepDown(v.Group)
	case role == Standby:
		h.proposeRoleChange(v, pb.ConfChangeAddLearnerNode, voter, nil, role)
	default:
		h.proposeRoleChange(v, pb.ConfChangeRemoveNode, voter, nil, role)
	}
	return nil
}

// proposeRoleChange proposes a change to one member, unless the leader or the configuration has
// changed since v was taken. It does not wait; the caller sees the result in a later view.
func (h *Host) proposeRoleChange(v *groupView, change pb.ConfChangeType, raftID uint64, addedMember []byte, role Role) {
	if role == Standby {
		addedMember = append(addedMember, raftgroup.StandbyMark)
	}
	h.postToLeader(v.Group, func(l *loop, r *replica) {
		if l.processDirty(); r.config == v.config && r.id == v.LeaderRaftID {
			l.proposeConfChange(newConfProposal(v.Group, singleChange(change, raftID), addedMember))
		}
	})
}
