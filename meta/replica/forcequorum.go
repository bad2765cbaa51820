package replica

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
)

// Forced quorum recovery. A group that has permanently lost its quorum cannot elect a leader, even
// if a surviving replica has its state. Once an operator declares the missing replicas lost,
// exactly one survivor votes and acknowledges entries on their behalf. It does so only for entries
// that are durable on its own disk, so every committed entry has at least one copy.
//
// With those votes the survivor becomes leader and commits its entire log. It then replaces each
// lost member with a placeholder, which has a new raft ID and no storage. All members thereby learn
// that the lost member was removed, and ignore it if it returns. Placeholders are later replaced
// like any other unresponsive member.
//
// The survivor may be a standby, which first makes itself a voter (see promoteForcedStandby). Lost
// standbys are removed without a placeholder.
//
// The lost members may come back together and form a quorum of the old configuration. Each recovery
// therefore starts a new generation of terms and raft IDs. An older generation cannot remove or
// replace the running replicas of a newer one, and stops serving once its host learns of it.

// A recovery raises the term by forcedTermJump and skips forcedRaftIDJump raft IDs. The jumps exceed
// any term and raft ID that the lost members reach on their own, so that the recovered group regards
// every member that they add as removed.
const forcedTermJump, forcedRaftIDJump = 1 << 20, 1 << 16

// generation returns the generation that contains term. A recovery starts a later generation than
// that of the replica or copy from which it recovers.
func generation(term uint64) uint16 { return uint16(term / forcedTermJump) }

// SetRemoteTerm records the term of the group's newest known leader on another host, or 0 if there
// is none. While it belongs to a newer generation, a local leader serves no requests.
func (h *Host) SetRemoteTerm(group uint32, term uint64) {
	if old := h.groups[group].remoteTerm.Swap(term); generation(old) != generation(term) {
		h.notifyLeaderChange()
	}
}

// isSuperseded reports whether the host knows of a newer generation than that of r.
func (l *loop) isSuperseded(r *replica) bool {
	return l.host.isSupersededRemotely(r.group, r.hard.Term) || l.host.isSupersededLocally(r.group, r.hard.Term)
}

// isSupersededRemotely reports whether a remote leader of the group belongs to a newer generation
// than term.
func (h *Host) isSupersededRemotely(group uint32, term uint64) bool {
	return generation(term) < generation(h.groups[group].remoteTerm.Load())
}

// isSupersededLocally reports whether a local replica of the group belongs to a newer generation
// than term. It ignores replicas without state, which an interrupted rollback can leave behind.
func (h *Host) isSupersededLocally(group uint32, term uint64) bool {
	for _, l := range h.allLoops() {
		if r := l.runningReplica(group); r != nil && r.applied.Load() > 0 && generation(term) < generation(r.term.Load()) {
			return true
		}
	}
	return false
}

// isFromOldGeneration reports whether m comes from a non-member in an older generation. A replica
// without state does not know that the sender was removed, and its response would raise the sender's
// term into the new generation. Snapshots are exempt, because a refill has the initial term.
func (r *replica) isFromOldGeneration(m *pb.Message) bool {
	return generation(m.GetTerm()) < generation(r.hard.Term) && !r.config.IsMember(m.GetFrom()) && m.GetType() != pb.MsgSnap
}

// ForceQuorum makes the group's replica on a local drive vote on behalf of the members on the lost
// drives. It must be called for only one replica of the group, or the group would have two leaders.
// It returns when the list of lost members is durable. A repeated call flushes the list again.
func (h *Host) ForceQuorum(ctx context.Context, group uint32, drive id.Drive, lost []id.Drive) error {
	l := h.driveLoop(drive)
	if l == nil || !l.enter() {
		return kind.New(kind.NotFound, "replica: drive %s not found on this host", drive)
	}
	defer l.leave()
	deadline := time.Now().Add(loopCallTimeout)
	flushed := make(chan error, 1)
	err, ok := runOnLoop(ctx, l, func(l *loop) error {
		if time.Now().After(deadline) { // the caller may have chosen another replica by now
			return context.DeadlineExceeded
		}
		return l.forceQuorum(group, lost, flushed)
	})
	if !ok {
		return kind.New(kind.Unavailable, "replica: drive %s is not responding", drive)
	}
	if err != nil {
		return err
	}
	select {
	case err = <-flushed:
		return err
	case <-l.stopped:
		return kind.New(kind.Unavailable, "replica: drive %s stopped before the forced quorum was stored", drive)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *loop) forceQuorum(group uint32, lost []id.Drive, flushed chan<- error) error {
	r := l.replicas[group]
	switch {
	case r == nil || !r.isIntactMember() || slices.Contains(lost, l.drive.ID):
		return kind.New(kind.Conflict, "replica: drive %s has no intact replica of group %d", l.drive.ID, group)
	case r.isLeader() && len(r.lostMembers) > 0: // the flush of an earlier call may have failed
		l.saveLostMembers(r, flushed)
		return nil
	case r.lead != raft.None:
		return kind.New(kind.Conflict, "replica: group %d already has a leader", group)
	}
	if r.lostMembers == nil {
		r.lostMembers = map[uint64]bool{}
	}
	for raftID, d := range r.config.Members {
		if slices.Contains(lost, d) && !r.votesOnBehalfOf(raftID) {
			r.lostMembers[raftID] = true
		}
	}
	l.saveLostMembers(r, flushed)
	l.cfg.Logger.Warn("forced a quorum; the group continues without its lost replicas", "group", group, "drive", l.drive.ID, "lost", len(r.lostMembers), "last", r.st.Last())
	// Raft adopts the higher term
	_ = r.node.Step(&pb.Message{Type: pb.MsgAppResp.Enum(), From: new(r.id), To: new(r.id), Term: new(r.hard.Term + forcedTermJump)})
	r.campaignAt = l.tick + 1
	l.markDirty(r)
	return nil
}

// votesOnBehalfOf reports whether r votes on behalf of raftID, that is, whether raftID is a lost
// member or the placeholder for one.
func (r *replica) votesOnBehalfOf(raftID uint64) bool { _, ok := r.lostMembers[raftID]; return ok }

// duplicateForLostMembers duplicates the replica's own vote or acknowledgment for each lost member. It
// passes each copy to Raft as if that member had sent it.
func (l *loop) duplicateForLostMembers(r *replica, m *pb.Message) {
	if m.GetFrom() != r.id { // skip responses from Raft's local storage threads
		return
	}
	for raftID := range r.lostMembers {
		same := proto.CloneOf(m)
		same.From = new(raftID)
		_ = r.node.Step(same)
	}
}

// respondForLostMember reports whether m is addressed to a lost member, and if so handles m on that
// member's behalf. It responds only to heartbeats, because duplicateForLostMembers generates the votes
// and acknowledgments.
func (l *loop) respondForLostMember(r *replica, m *pb.Message) bool {
	if !r.votesOnBehalfOf(m.GetTo()) {
		return false
	}
	if m.GetType() == pb.MsgHeartbeat {
		_ = r.node.Step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: m.To, To: m.From, Term: m.Term, Context: m.Context})
		l.markDirty(r)
	}
	return true
}

// proposePlaceholder proposes replacing the next lost member with a placeholder. If that member is
// a standby, it proposes removing the member instead.
func (l *loop) proposePlaceholder(r *replica) {
	r.pruneLostMembers() // a snapshot may have changed the members
	for raftID, lost := range r.lostMembers {
		if lost && r.config.IsVoter(raftID) && !r.config.IsJoint() {
			placeholder := r.config.Next + forcedRaftIDJump
			changes := append(singleChange(pb.ConfChangeAddNode, placeholder), singleChange(pb.ConfChangeRemoveNode, raftID)...)
			l.proposeConfChange(newConfProposal(r.group, changes, raftgroup.EncodeAddedMember(placeholder, r.config.Members[raftID])))
			return
		}
		if r.config.IsStandby(raftID) && !r.config.IsJoint() {
			l.proposeConfChange(newConfProposal(r.group, singleChange(pb.ConfChangeRemoveNode, raftID), nil))
			return
		}
	}
}

// trackPlaceholders updates r.lostMembers after a membership change, and reports whether the change
// added a placeholder. A new member is a placeholder if it was added directly as a voter and shares
// its drive with a member in r.lostMembers.
func (r *replica) trackPlaceholders(old *raftgroup.Config, added map[uint64]id.Drive) (addedPlaceholder bool) {
	for raftID, drive := range added {
		if r.config.IsVoter(raftID) && r.votesOnBehalfOf(old.VoterOnDrive(drive)) {
			r.lostMembers[raftID], addedPlaceholder = false, true
		}
	}
	r.pruneLostMembers()
	return addedPlaceholder
}

func (r *replica) pruneLostMembers() {
	maps.DeleteFunc(r.lostMembers, func(raftID uint64, _ bool) bool { return r.config.WasRemoved(raftID) })
}
