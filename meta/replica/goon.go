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
)

// A group that has lost most of its replicas for good can elect nobody, although others have its state. An operator may give the lost ones
// up: from then on one replica, and no other, speaks for them. They say what its own disk says, so nothing counts as stored that is not
// stored there. By their votes it leads, and whatever was in its log is committed. Then each lost member gets a stand-in, of another raft ID
// and without a disk: so all learn that the lost one has left, and will not hear it if it comes back. Stand-ins are replaced as any
// member that does not answer.

// termsAhead are the terms that such a leader has before the lost members: should these come back together, they elect one of their own, until
// they learn that they left.
const termsAhead = 1 << 20

// GoOn has the replica of a group on a drive here speak for its members on the lost drives. It must be asked of one replica alone: two would
// lead. It returns when the decision is durable. A repeated call flushes the decision again.
func (h *Host) GoOn(ctx context.Context, group uint32, drive id.Drive, lost []id.Drive) error {
	l := h.loopOf(drive)
	if l == nil || !l.enter() {
		return kind.New(kind.NotFound, "replica: no drive %s here", drive)
	}
	defer l.leave()
	until := time.Now().Add(loopPatience)
	flushed := make(chan error, 1)
	err, ok := onLoop(ctx, l, func(l *loop) error {
		if time.Now().After(until) { // another may have been asked since
			return context.DeadlineExceeded
		}
		return l.goOn(group, lost, flushed)
	})
	if !ok {
		return kind.New(kind.Unavailable, "replica: drive %s does not answer", drive)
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

// HasMajority reports whether voters on these drives find a leader if some drives are left.
func HasMajority(voters, left []id.Drive) bool {
	return majority(voters, func(d id.Drive) bool { return slices.Contains(left, d) })
}

func (l *loop) goOn(group uint32, lost []id.Drive, flushed chan<- error) error {
	r := l.replicas[group]
	switch {
	case r == nil || r.stateless || !r.config.isVoter(r.id) || slices.Contains(lost, l.drive.ID):
		return kind.New(kind.Conflict, "replica: drive %s has no whole replica of group %d", l.drive.ID, group)
	case r.leads() && len(r.givenUp) > 0: // the flush of an earlier call may have failed
		l.saveForced(r, flushed)
		return nil
	case r.lead != raft.None:
		return kind.New(kind.Conflict, "replica: group %d has a leader", group)
	}
	if r.givenUp == nil {
		r.givenUp = map[uint64]bool{}
	}
	for raftID, d := range r.config.members {
		if slices.Contains(lost, d) && !r.speaksFor(raftID) {
			r.givenUp[raftID] = true
		}
	}
	l.saveForced(r, flushed)
	l.cfg.Logger.Warn("an operator gave lost replicas up; their group goes on from this drive", "group", group, "drive", l.drive.ID, "lost", len(r.givenUp), "last", r.st.last())
	_ = r.node.Step(&pb.Message{Type: pb.MsgAppResp.Enum(), From: new(r.id), To: new(r.id), Term: new(r.hard.term + termsAhead)}) // raft takes the term over
	r.campaignAt = l.tick + 1
	l.touch(r)
	return nil
}

// speaksFor reports whether a replica speaks for a member: for a lost one, or for its stand-in.
func (r *replica) speaksFor(raftID uint64) bool { _, yes := r.givenUp[raftID]; return yes }

// echo has the members that were given up say what the replica's own disk does.
func (l *loop) echo(r *replica, m *pb.Message) {
	if m.GetFrom() != r.id { // raft's own storage has other messages
		return
	}
	for raftID := range r.givenUp {
		same := proto.CloneOf(m)
		same.From = new(raftID)
		_ = r.node.Step(same)
	}
}

// answerFor answers a message to a member that was given up. What it says of its log comes by echo.
func (l *loop) answerFor(r *replica, m *pb.Message) bool {
	if !r.speaksFor(m.GetTo()) {
		return false
	}
	if m.GetType() == pb.MsgHeartbeat {
		_ = r.node.Step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: m.To, To: m.From, Term: m.Term, Context: m.Context})
		l.touch(r)
	}
	return true
}

// standIn gives the next lost member its stand-in.
func (l *loop) standIn(r *replica) {
	r.pruneGivenUp() // a snapshot may have changed the members
	for raftID, lost := range r.givenUp {
		if lost && r.config.isVoter(raftID) && !r.config.joint() {
			changes := append(change(pb.ConfChangeAddNode, r.config.next), change(pb.ConfChangeRemoveNode, raftID)...)
			l.proposeChange(newChange(r.group, changes, encodeAdded(r.config.next, r.config.members[raftID])))
			return
		}
	}
}

// replaced updates r.givenUp after a membership change, and reports whether it added a stand-in.
// A stand-in is a voter from the start, on the drive of a member that r already votes for.
func (r *replica) replaced(old *groupConfig, added map[uint64]id.Drive) (standIn bool) {
	for raftID, drive := range added {
		if r.config.isVoter(raftID) && r.speaksFor(old.voterOn(drive)) {
			r.givenUp[raftID], standIn = false, true
		}
	}
	r.pruneGivenUp()
	return standIn
}

func (r *replica) pruneGivenUp() {
	maps.DeleteFunc(r.givenUp, func(raftID uint64, _ bool) bool { return r.config.gone(raftID) })
}
