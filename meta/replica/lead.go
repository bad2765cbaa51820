package replica

import (
	"context"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/beat"
	"holdfast/internal/loglevel"
)

// Leadership transfer. Once per second, and on request, each leader decides whether another member
// should lead its group. A group accepts no proposals during a transfer. There is therefore only
// one transfer at a time, and never to a member that would not accept it: one that is lost, is
// waiting for its state, or has just crashed.

const (
	// minTenureTicks is how long a new leader waits before it transfers leadership to balance load.
	// This leaves time to finish the operation that caused the change, such as moving the previous
	// leader's replica.
	keepTicks = 600
	// crashGraceTicks is how long a member is excluded from transfers after its first
	// LeadershipDecline. It exceeds the vote delay after a crash, during which a transfer would
	// block proposals. A member that declines for longer has a slow disk, and does accept a
	// transfer.
	hesitateTicks = 25
	// stallTicks is how long a leader may go without applying committed entries. It is longer than
	// two syncs on a slow disk and shorter than the request timeout.
	stuckTicks = 50
)

// maybeTransferLeadership starts a transfer if another member should lead r's group. A non-empty
// forceReason requires the leader to step down.
func (l *loop) chooseLeader(r *replica, asked string) {
	if !r.leads() || r.node.BasicStatus().LeadTransferee != raft.None {
		return
	}
	why, must := asked, true
	if asked == "" {
		why, must = l.unfit(r)
	}
	next := l.first(r)
	if why != "" {
		next = l.successor(r, must)
	}
	busy := r.config.joint() || len(r.sending) > 0 // a new leader would have to restart the snapshots
	if next == raft.None || !must && busy || l.tick < l.crashed[r.config.members[next]] {
		return
	}
	l.cfg.Logger.Log(context.Background(), loglevel.Detail, "transferring leadership", "group", r.group, "drive", l.drive.ID, "to", r.config.members[next], "why", why)
	l.handOver(r, next)
}

// stepDownReason returns the reason why the leader r should step down, or "" if there is none. If
// required is true, any eligible member may take over. Otherwise the target must have no penalty.
func (l *loop) unfit(r *replica) (why string, must bool) {
	switch stuck := l.stuck(r); {
	case stuck:
		return "drive is stalled", true
	case l.resigns.Load():
		return "drive is stopping", true
	case r.suspect.Load() != nil:
		return "replica cannot read its state", true
	case l.leaves(l.drive.ID):
		return "drive is draining", false
	case l.tick < l.declined[l.drive.ID]:
		return "disk is slower than the followers' disks", false
	case l.tick < l.offered && l.hearsLate(r):
		return "node responds slowly", false
	}
	return "", false
}

// bestTransferTarget returns the best target for a leadership transfer, or raft.None. It ranks the
// eligible members by:
//
//  1. the lowest penalty;
//  2. the highest match index, because the group accepts no proposals until the target has caught
//     up;
//  3. ring order, which spreads the groups of one drive over all other drives.
func (l *loop) successor(r *replica, must bool) (best uint64) {
	var least, most uint64
	voters, matches := r.config.voters(), l.able(r)
	for k := 1; k <= len(voters); k++ {
		next := voters[(slices.Index(voters, r.id)+k)%len(voters)]
		match, able := matches[next]
		against := l.against(r, next)
		if able && (must || against == 0) && (best == raft.None || against < least || against == least && match > most) {
			best, least, most = next, against, match
		}
	}
	return best
}

// eligibleLeaders returns the match index of each member that can take over leadership, keyed by
// raft ID.
func (l *loop) able(r *replica) map[uint64]uint64 {
	all := map[uint64]uint64{}
	if len(r.givenUp) > 0 {
		return all
	}
	for _, m := range l.look(r).Members {
		switch other := l.host.loopOf(m.Drive); {
		case m.RaftID == r.id || !slices.Contains(r.config.conf.Voters, m.RaftID) || !m.replicates():
		case !m.Active || m.Lost || m.Restoring:
		case other != nil && other.resigns.Load():
		default:
			all[m.RaftID] = m.Match
		}
	}
	return all
}

// leaderPenalty returns a score for how unsuitable a member is as leader, or 0 if it is suitable. A
// member that has declined may ignore a transfer. Declines are repeated every second and outlast
// their cause, so the most recent one gets the highest penalty.
func (l *loop) against(r *replica, raftID uint64) uint64 {
	switch drive := r.config.members[raftID]; {
	case l.declined[drive] > l.tick:
		return l.declined[drive]
	case l.leaves(drive), l.slow[drive]:
		return 1
	}
	return 0
}

// preferredLeader returns the voter with the lowest raft ID and no penalty, which rebalances
// leaders after a drive returns. It returns raft.None if that voter is r itself or has not fully
// caught up, so that a transfer takes only one message.
func (l *loop) first(r *replica) uint64 {
	r.heir = raft.None
	// after a forced quorum, no other member can win an election
	if len(r.givenUp) > 0 || l.tick-r.ledFrom < keepTicks {
		return raft.None
	}
	for _, raftID := range r.config.voters() {
		if raftID == r.id {
			break
		}
		if l.against(r, raftID) == 0 {
			r.heir = raftID
			if l.able(r)[raftID] == r.st.last() {
				return raftID
			}
			break
		}
	}
	return raft.None
}

// requestStepDown makes the group's local leader, if any, transfer leadership to any eligible
// member.
func (h *Host) askToGo(group uint32) {
	h.toLeader(group, func(l *loop, r *replica) { l.chooseLeader(r, "step-down was requested") })
}

// Resign transfers the leadership of all local leaders to other processes, so that closing the host
// does not make their groups wait for an election timeout. It returns when no local leader has an
// eligible target left, or when ctx is done. Any remaining groups recover as they would after a
// crash.
func (h *Host) Resign(ctx context.Context) { h.resign(ctx, slices.Collect(maps.Values(h.here()))...) }

func (h *Host) resign(ctx context.Context, loops ...*loop) {
	for _, l := range loops {
		l.resigns.Store(true)
		defer l.resigns.Store(false)
	}
	for {
		left := 0
		for _, l := range loops {
			n, _ := onLoop(ctx, l, (*loop).resign)
			left += n
		}
		if left == 0 || beat.Pause(ctx, tick) != nil {
			return
		}
	}
}

// resignGroups starts a transfer for each leader on the drive that has an eligible target, and
// returns the number of such leaders.
func (l *loop) resign() (n int) {
	for _, r := range l.replicas {
		if r.leads() && l.successor(r, true) != raft.None {
			n++
			l.chooseLeader(r, "")
		}
	}
	l.drain()
	return n
}

// applyProgress holds an applied index and the tick at which a replica reached it.
type reached struct{ applied, since uint64 }

// isApplyStalled reports whether a leader has stopped applying the entries that its group commits.
// Heartbeats need no disk I/O, so a leader with a hung disk stays in office while its clients time
// out.
//
// A leader is not stalled if all disks are equally slow, or if the group has no quorum without it,
// because the commit index does not run ahead in either case. If the log is already known to be
// stalled, the per-group timeout is skipped. Otherwise a client of many groups would wait for each
// in turn.
func (l *loop) stuck(r *replica) bool {
	applied := r.applied.Load()
	if applied >= r.hard.commit || applied != r.reached.applied {
		r.reached = reached{applied, l.tick}
		if applied == r.st.last() && l.hangs() {
			_ = l.appendNothing(r) // the group is idle, so test whether the followers can commit an entry
		}
		return false
	}
	return l.hangs() || l.tick-r.reached.since >= stuckTicks
}

// isLogStalled reports whether a log append has been pending for at least stallTicks.
func (l *loop) hangs() bool {
	return len(l.inflight) > 0 && l.tick-l.inflight[0].since >= stuckTicks
}

// proposeEmptyEntry proposes an empty entry, which propagates the commit index to all members. Raft
// rejects it during a leadership transfer.
func (l *loop) appendNothing(r *replica) error {
	err := r.node.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: new(r.id), Entries: []*pb.Entry{{}}})
	l.touch(r)
	return err
}
