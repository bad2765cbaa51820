package replica

import (
	"context"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/telemetry"
	"holdfast/internal/wait"
)

// Leadership transfer. Once per second, and on request, each leader decides whether another member
// should lead its group. A group accepts no proposals during a transfer, so a leader starts only
// one transfer at a time. For the same reason, it never chooses a member that would not accept the
// transfer. This excludes members that are lost, are waiting for their state, or have just crashed.

const (
	// minTenureTicks is how long a new leader waits before it transfers leadership to balance load.
	// The delay leaves time to finish the operation that caused the leader change, such as moving
	// the previous leader's replica.
	minTenureTicks = 600
	// crashGraceTicks is how long a leader avoids transferring leadership to a member after that
	// member's first LeadershipDecline. The member may have just crashed, in which case a transfer
	// would block proposals until its vote delay ends. The period is therefore longer than the vote
	// delay. A member that still declines afterward has a slow disk, and will accept a transfer.
	crashGraceTicks = 25
	// stallTicks is how long a leader may go without applying committed entries before it is
	// considered stalled. It is longer than two syncs on a slow disk and shorter than the request
	// timeout.
	stallTicks = 50
)

// maybeTransferLeadership starts a transfer if another member should lead r's group. A non-empty
// forceReason requires the leader to step down.
func (l *loop) maybeTransferLeadership(r *replica, forceReason string) {
	if !r.isLeader() || r.node.BasicStatus().LeadTransferee != raft.None {
		return
	}
	reason, required := forceReason, true
	if forceReason == "" {
		reason, required = l.stepDownReason(r)
	}
	next := l.preferredLeader(r)
	if reason != "" {
		next = l.bestTransferTarget(r, required)
	}
	if next == raft.None || !required && r.isBusy() || l.tick < l.crashed[r.config.Members[next]] {
		return
	}
	l.cfg.Logger.Log(context.Background(), telemetry.LevelDetail, "transferring leadership", "group", r.group, "drive", l.drive.ID, "to", r.config.Members[next], "why", reason)
	l.transferLeadership(r, next)
}

// isBusy reports whether a leader is changing members or sending snapshots, which a new leader
// would have to restart.
func (r *replica) isBusy() bool { return r.config.IsJoint() || len(r.sending) > 0 }

// stepDownReason returns the reason why the leader r should step down, or "" if there is none. If
// required is true, any eligible member may take over. Otherwise the new leader must have a
// leaderPenalty of zero.
func (l *loop) stepDownReason(r *replica) (reason string, required bool) {
	switch stuck := l.probeApplyStall(r); {
	case stuck:
		return "drive is stalled", true
	case l.resigning.Load():
		return "drive is stopping", true
	case r.lastReadFailure.Load() != nil:
		return "replica cannot read its state", true
	case l.isDraining(l.drive.ID):
		return "drive is draining", false
	case l.isFallback(l.drive.ID):
		return "drive is not a metadata drive", false
	case l.tick < l.declined[l.drive.ID]:
		return "disk is slower than the followers' disks", l.canOverrideDeclines(r) && !r.isBusy()
	case l.tick < l.offerExpiry && l.hasSlowQuorum(r):
		return "node responds slowly", false
	}
	return "", false
}

// bestTransferTarget returns the best target for a leadership transfer, or raft.None. Unless the
// transfer is required, the target must be among the members that respond fastest. It ranks the
// eligible members by:
//
//  1. the lowest penalty;
//  2. the highest match index, because the group accepts no proposals until the target has caught
//     up;
//  3. ring order, which spreads the groups of one drive over all other drives.
func (l *loop) bestTransferTarget(r *replica, required bool) (best uint64) {
	var bestPenalty, bestMatch uint64
	voters, matches := r.config.Voters(), l.eligibleLeaders(r)
	if !required {
		l.dropSlowerCandidates(r, matches)
	}
	for k := 1; k <= len(voters); k++ {
		next := voters[(slices.Index(voters, r.id)+k)%len(voters)]
		match, eligible := matches[next]
		penalty := l.leaderPenalty(r, next)
		if eligible && (required || penalty == 0) && (best == raft.None || penalty < bestPenalty || penalty == bestPenalty && match > bestMatch) {
			best, bestPenalty, bestMatch = next, penalty, match
		}
	}
	return best
}

// eligibleLeaders returns the match index of each member that can take over leadership, keyed by
// raft ID.
func (l *loop) eligibleLeaders(r *replica) map[uint64]uint64 {
	all := map[uint64]uint64{}
	for _, m := range l.leaderView(r).Members {
		switch other := l.host.driveLoop(m.Drive); {
		case m.RaftID == r.id || !slices.Contains(r.config.Conf.Voters, m.RaftID) || !m.IsReplicating():
		case !m.Active || m.Lost || m.Restoring:
		case other != nil && other.resigning.Load():
		default:
			all[m.RaftID] = m.Match
		}
	}
	return all
}

// leaderPenalty returns a score for how unsuitable a member is as leader, or 0 if it is suitable. A
// member that has declined leadership may ignore a transfer. More recent declines get higher
// penalties: a member repeats its decline every second while the cause persists, so an older
// decline may be obsolete even though it has not expired.
func (l *loop) leaderPenalty(r *replica, raftID uint64) uint64 {
	switch drive := r.config.Members[raftID]; {
	case l.declined[drive] > l.tick:
		return l.declined[drive]
	case l.isDraining(drive), l.isFallback(drive), l.slow[drive]:
		return 1
	// A member that only sends messages counts as active, but a transfer to it would block the
	// group.
	case l.cfg.IsOffline != nil && l.cfg.IsOffline(drive):
		return 1
	}
	return 0
}

// preferredLeader returns the voter with the lowest raft ID, ignoring voters that have a penalty.
// Transferring leadership to this voter rebalances the leaders after a drive comes back online. The
// result is raft.None if the voter is r itself or has not fully caught up. Once the voter has
// caught up, the transfer takes only one message.
func (l *loop) preferredLeader(r *replica) uint64 {
	r.preferred = raft.None
	if l.tick-r.leaderSince < minTenureTicks {
		return raft.None
	}
	for _, raftID := range r.config.Voters() {
		if raftID == r.id {
			break
		}
		if l.leaderPenalty(r, raftID) == 0 {
			r.preferred = raftID
			if l.eligibleLeaders(r)[raftID] == r.st.Last() {
				return raftID
			}
			break
		}
	}
	return raft.None
}

// requestStepDown makes the group's local leader, if any, transfer leadership to any eligible
// member.
func (h *Host) requestStepDown(group uint32) {
	h.postToLeader(group, func(l *loop, r *replica) { l.maybeTransferLeadership(r, "step-down was requested") })
}

// Resign transfers the leadership of all locally led groups to other processes, so that those
// groups need not wait for an election timeout when the host closes. It returns when no further
// transfer is possible, or when ctx is done. Any groups that are still led locally recover as they
// would after a crash.
func (h *Host) Resign(ctx context.Context) {
	h.sendDeferredMessages(ctx) // the other nodes may be stopping too
	h.resignLoops(ctx, slices.Collect(maps.Values(h.allLoops()))...)
}

func (h *Host) resignLoops(ctx context.Context, loops ...*loop) {
	for _, l := range loops {
		l.resigning.Store(true)
		defer l.resigning.Store(false)
	}
	for {
		left := 0
		for _, l := range loops {
			n, _ := runOnLoop(ctx, l, (*loop).resignGroups)
			left += n
		}
		if left == 0 || wait.Sleep(ctx, tickInterval) != nil {
			return
		}
	}
}

// resignGroups starts a transfer for each leader on the drive that has an eligible target, and
// returns the number of such leaders.
func (l *loop) resignGroups() (pending int) {
	for _, r := range l.replicas {
		if r.isLeader() && l.bestTransferTarget(r, true) != raft.None {
			pending++
			l.maybeTransferLeadership(r, "")
		}
	}
	l.processDirty()
	return pending
}

// applyProgress holds an applied index and the tick at which a replica reached it.
type applyProgress struct{ applied, since uint64 }

// probeApplyStall reports whether a leader has stopped applying the entries that its group commits.
// Heartbeats need no disk I/O, so a leader with a hung disk remains the leader while its clients
// time out. If the group is idle and the drive's log is stalled, probeApplyStall proposes an empty
// entry, so that a later call can detect the stall.
//
// A leader does not count as stalled if all disks are equally slow, or if the group has no quorum
// without the leader. In both cases the commit index does not run ahead of the applied index.
//
// If the drive's log is already known to be stalled, probeApplyStall does not wait for the group's
// own timeout. Otherwise a client that uses many groups would wait for each group's timeout in
// turn.
func (l *loop) probeApplyStall(r *replica) bool {
	applied := r.applied.Load()
	if applied >= r.hard.Commit || applied != r.applyProgress.applied {
		r.applyProgress = applyProgress{applied, l.tick}
		if applied == r.st.Last() && l.isLogStalled() {
			_ = l.proposeEmptyEntry(r) // the group is idle, so test whether the followers can commit an entry
		}
		return false
	}
	return l.isLogStalled() || l.tick-r.applyProgress.since >= stallTicks
}

// isLogStalled reports whether a log append has been pending for at least stallTicks.
func (l *loop) isLogStalled() bool {
	return len(l.inflight) > 0 && l.tick-l.inflight[0].submitTick >= stallTicks
}

// proposeEmptyEntry proposes an empty entry, which propagates the commit index to all members. Raft
// rejects it during a leadership transfer.
func (l *loop) proposeEmptyEntry(r *replica) error {
	err := r.node.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: new(r.id), Entries: []*pb.Entry{{}}})
	l.markDirty(r)
	return err
}
