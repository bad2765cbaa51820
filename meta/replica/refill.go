package replica

import (
	"cmp"
	"context"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/loglevel"
)

// A replica whose tables are lost still has its log, and with it all that it voted for and acknowledged. So it goes on as the same
// member: it votes and takes entries, and counts for the majority. What it cannot do is lead, or apply anything, until it has the
// state of another. Raft has no part in that: to the leader, this follower has everything.

// refillTicks is how long a replica asks in vain before it says that it is lost: a leader of version 0.2 knows no other way.
const refillTicks = 300

// restoreStateless makes a replica that has its log alone.
func (l *loop) restoreStateless(r *replica, st *kvState) error {
	r.stateless, r.since = true, l.tick
	r.rangeID.Store(st.rangeID) // swept when there is another
	// All of the log is kept: the state of a candidate can be older than what was committed here.
	r.stepped, r.flushed = r.hard.commit, r.st.base.index
	if err := r.newNode(l.cfg, r.hard.commit); err != nil {
		return err
	}
	l.place(r)
	l.touch(r)
	l.cfg.Logger.Log(context.Background(), loglevel.Detail, "a replica has lost its tables; it votes, and gets its state from another", "drive", l.drive.ID, "group", r.group, "raft_id", r.id)
	return nil
}

// passOver acknowledges committed entries that the state to come will have.
func (l *loop) passOver(r *replica, m *pb.Message) {
	for _, resp := range m.GetResponses() {
		l.respond(r, resp)
	}
	if e := m.GetEntries(); len(e) > 0 && !r.refilling {
		r.stepped = e[len(e)-1].GetIndex()
	}
}

// takesEntries reports whether a replica that has its log alone takes an append message. A learner does not: it would have everything that
// the leader asks for, and replace a member that has a state. Nor does one whose state is here: see refill.
func (r *replica) takesEntries(m *Message) bool {
	if m.Learner || r.refilling {
		return false
	}
	if base := &r.st.base; base.term == 0 && base.index == m.Raft.GetIndex() && m.Raft.GetTerm() >= r.hard.term {
		base.term = m.Raft.GetLogTerm() // was cut off, so it was committed, and every leader has it
	}
	return true
}

// askCandidate asks who wants to lead for its state, if the log here is longer: raft refuses such a candidate, and nobody else may be left. With
// the state, this replica can lead.
func (l *loop) askCandidate(r *replica, m *Message) {
	last := r.st.last()
	term, err := r.st.Term(last)
	if m.Raft.GetIndex() < r.st.base.index { // the log here does not go on from such a state
		return
	}
	if err != nil || cmp.Or(cmp.Compare(m.Raft.GetLogTerm(), term), cmp.Compare(m.Raft.GetIndex(), last)) >= 0 {
		return
	}
	l.out.add(Message{Group: r.group, From: l.drive.ID, To: m.From, Control: &Control{Kind: StateRequest, From: r.id, To: m.Raft.GetFrom()}})
}

// onStateRequest sends a member the state when its turn comes. The leader's answer shows the member that it need not give up.
func (l *loop) onStateRequest(r *replica, from uint64) {
	r.since = l.tick
	if !r.config.has(from) {
		return
	}
	if r.lead == raft.None && !r.stateless && !r.streamsTo(from) {
		// By its term, raft leaves it alone, should it come late: it would take the sender for the leader.
		l.sendSnapshot(r, &pb.Message{Type: pb.MsgSnap.Enum(), To: new(from), From: new(r.id), Term: new(uint64(initialTerm))})
	}
	if !r.leads() {
		return
	}
	l.out.add(Message{Group: r.group, From: l.drive.ID, To: r.config.members[from], Control: &Control{Kind: StateRequest, From: r.id, To: from}})
	r.needy[from] = l.tick + reportTicks
	delete(r.lost, from) // it may have said so before it got new tables
	if !r.streamsTo(from) {
		l.sendSnapshot(r, &pb.Message{Type: pb.MsgSnap.Enum(), To: new(from), From: new(r.id), Term: new(r.hard.term)})
	}
}

// refill takes the state that the replica has asked for, if its log goes on from there; else raft installs it, with a new log. No
// entries come before it is in the KV: so none is applied that a power cut could take from the log.
func (l *loop) refill(r *replica, m *Message) bool {
	if r.refilling || m.staged == nil {
		return r.refilling
	}
	at := m.staged.at
	if term, err := r.st.Term(at.index); err != nil || term != at.term {
		return false
	}
	config, err := decodeConfig(m.Raft.GetSnapshot().GetData())
	if err != nil {
		return false
	}
	l.drainOne(r)
	r.refilling, r.flushed = true, at.index // from here on the log is needed
	l.swapIn(r, &installJob{staged: m.staged, config: config})
	m.staged = nil
	return true
}

// refilled goes on as after a restart: raft hands out again what was committed behind the state.
func (l *loop) refilled(r *replica, job *installJob) {
	l.drainOne(r)
	at := job.staged.at.index
	r.stateless, r.refilling, r.config = false, false, job.config
	r.stepped, r.flushed, r.hard.commit = at, at, max(r.hard.commit, at)
	if err := r.newNode(l.cfg, at); err != nil {
		l.halt(r, err)
		l.writeDead(r.group, r.id, true)
		return
	}
	l.touch(r)
	l.cfg.Logger.Log(context.Background(), loglevel.Detail, "a replica has its state again", "drive", l.drive.ID, "group", r.group, "raft_id", r.id)
}
