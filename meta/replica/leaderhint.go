package replica

import (
	"go.etcd.io/raft/v3"

	"holdfast/internal/id"
)

// leaderHint holds the drive and the term of the leader that a replica follows.
type leaderHint struct {
	term  uint64
	drive id.Drive
}

// LeaderHint returns the drive of the group's leader, which may be local or remote. The information
// comes from the local replica with the highest term, and may be stale. ok is false if no local
// replica knows a leader.
func (h *Host) LeaderHint(group uint32) (drive id.Drive, ok bool) {
	if lead := h.localLeader(group); lead != nil {
		return lead.l.drive.ID, true
	}
	var newest leaderHint
	for _, l := range h.allLoops() {
		if r := l.runningReplica(group); r != nil {
			if known := r.hint.Load(); known != nil && !known.drive.IsZero() && known.term >= newest.term {
				newest = *known
			}
		}
	}
	return newest.drive, !newest.drive.IsZero()
}

// setLeaderHint records the drive of the leader that r follows. A zero drive ID means that there is
// no leader.
func (h *Host) setLeaderHint(r *replica, drive id.Drive) {
	if before := r.hint.Swap(&leaderHint{r.hard.Term, drive}); before == nil || before.drive != drive {
		h.notifyLeaderChange()
	}
}

// hasReplica reports whether a replica of the group is running on this host.
func (h *Host) hasReplica(group uint32) bool {
	for _, l := range h.allLoops() {
		if l.runningReplica(group) != nil {
			return true
		}
	}
	return false
}

// memberDrive returns the drive of a raft ID, if r knows it from the configuration or from a
// message.
func (r *replica) memberDrive(raftID uint64) (id.Drive, bool) {
	if raftID == raft.None {
		return id.Drive{}, false
	}
	drive, ok := r.config.Members[raftID]
	if !ok {
		drive, ok = r.peers[raftID]
	}
	return drive, ok
}

// SuspectDrives notifies the host that the given drives have probably failed. Gossip can detect a
// failure sooner than Raft. If a group's leader is on one of these drives, its followers campaign
// early, in rank order. A message from the leader cancels the early campaign. A false report costs
// at most one election, because PreVote and CheckQuorum still apply.
func (h *Host) SuspectDrives(drives []id.Drive) {
	suspected := make(map[id.Drive]bool, len(drives))
	for _, d := range drives {
		suspected[d] = true
	}
	h.forEachReplica(func(_ *loop, r *replica) {
		if drive, ok := r.memberDrive(r.lead); ok && suspected[drive] && !r.isLeader() {
			r.suspects = suspected
		}
	})
}

// forgetLeadersOn notifies all other loops that the leaders on a stopped loop's drive are gone. The
// stopped loop is skipped because its inbox is closed.
func (h *Host) forgetLeadersOn(stopped *loop) {
	out := map[id.Drive]bool{stopped.drive.ID: true}
	h.forEachReplica(func(l *loop, r *replica) { l.forgetOfflineLeader(r, out) })
}

// forEachReplica asynchronously calls f for every replica, on that replica's loop.
func (h *Host) forEachReplica(f func(*loop, *replica)) {
	for _, l := range h.allLoops() {
		l.in.addCall(func(l *loop) {
			for _, r := range l.replicas {
				f(l, r)
			}
		})
	}
}

// forgetOfflineLeader checks whether the leader of r is on an offline drive. If so, it clears the
// leader and schedules a campaign.
func (l *loop) forgetOfflineLeader(r *replica, offline map[id.Drive]bool) {
	drive, ok := r.memberDrive(r.lead)
	if !ok || !offline[drive] || r.isLeader() || r.node.ForgetLeader() != nil {
		return
	}
	l.scheduleCampaign(r, offline)
	l.markDirty(r)
}

// checkSuspectedLeader clears the leader of r if the leader's drive is suspected to have failed and
// a heartbeat is overdue. Until a heartbeat is overdue, the leader may still be alive.
func (l *loop) checkSuspectedLeader(r *replica) {
	if r.suspects != nil && l.tick-r.leaderContactTick > uint64(l.cfg.HeartbeatTicks) {
		l.forgetOfflineLeader(r, r.suspects)
		r.suspects = nil
	}
}
