package replica

import "holdfast/meta/raftgroup"

// If a quorum of a group's members is in one process, a read does not need a round of heartbeats.
// The leader can inspect their terms directly.

// publishHardState makes the term and the commit index visible to other goroutines. It must be
// called before a vote for that term is sent.
func (r *replica) publishHardState() {
	r.term.Store(r.hard.Term)
	r.committed.Store(r.hard.Commit)
}

// confirmLocally reports whether a read can proceed without a round of heartbeats. This requires
// that a quorum of the voters is local and has not seen a later term than the leader's. The leader
// must also have applied all entries that it knows to be committed. A newer leader would have
// needed votes from a quorum, so at least one of the local voters would have a higher term.
//
// confirmLocally returns false in a joint configuration. A concurrent membership change is safe,
// because the quorums of consecutive configurations overlap.
func (h *Host) confirmLocally(lead *leadership) bool {
	if !lead.ready || lead.config.IsJoint() || lead.l.runningReplica(lead.r.group) != lead.r {
		return false
	}
	confirmed := raftgroup.IsQuorum(lead.config.Conf.GetVoters(), func(voter uint64) bool {
		l := h.driveLoop(lead.config.Members[voter])
		if l == nil {
			return false
		}
		// The check that the loop is still running must come last, because the drive may have been
		// reopened in this or another process.
		r := l.runningReplica(lead.r.group)
		return r != nil && r.id == voter && r.term.Load() <= lead.term && !l.exited.Load()
	})
	return confirmed && lead.r.applied.Load() >= lead.r.committed.Load()
}
