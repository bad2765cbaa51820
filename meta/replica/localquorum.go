package replica

// If a quorum of a group's members is in one process, a read does not need a round of heartbeats.
// The leader can inspect their terms directly.

// publishHardState makes the term and the commit index visible to other goroutines. It must be
// called before a vote for that term is sent.
func (r *replica) publishHardState() {
	r.term.Store(r.hard.term)
	r.committed.Store(r.hard.commit)
}

// confirmLocally reports whether a quorum of local members confirms the leadership, and the leader
// has applied all entries that it knows to be committed. If a newer leader existed, it would have
// needed votes from a quorum, so at least one of these members would have a higher term.
//
// It returns false in a joint configuration. A concurrent membership change is safe, because the
// quorums of consecutive configurations overlap.
func (h *Host) confirmLocally(lead *leadership) bool {
	if !lead.ready || lead.config.isJoint() || lead.l.runningReplica(lead.r.group) != lead.r {
		return false
	}
	confirmed := isQuorum(lead.config.conf.GetVoters(), func(voter uint64) bool {
		l := h.driveLoop(lead.config.members[voter])
		if l == nil {
			return false
		}
		// Check last that the loop is still running, because the drive may have been reopened in
		// this or another process.
		r := l.runningReplica(lead.r.group)
		return r != nil && r.id == voter && r.term.Load() <= lead.term && !l.exited.Load()
	})
	return confirmed && lead.r.applied.Load() >= lead.r.committed.Load()
}
