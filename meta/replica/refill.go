package replica

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/telemetry"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
	"holdfast/meta/raftstate"
)

// Refilling a replica that has lost its state. A replica that has lost its KV tables still has its
// log, including all its votes and acknowledged entries. It therefore continues as the same member:
// it votes, accepts entries and counts toward the quorum. It cannot lead or apply entries until
// another member has sent it a snapshot. This transfer is called a refill. It happens outside Raft,
// because Raft treats the follower as up to date.

// refillTimeoutTicks is how long a replica waits for a response to its refill requests before it
// reports itself as lost. Leaders that run release 0.2 do not support refills and never respond.
const refillTimeoutTicks = 300

// refillState tracks the attempts to refill a replica.
type refillState struct {
	incoming atomic.Int32 // number of snapshots that are being received
	// offerFrom and offerTick identify the last StateOffer that was accepted.
	offerFrom, offerTick uint64
	mismatched           []uint64 // see ReplicaStatus.Mismatched
}

// maxMismatched limits the length of refillState.mismatched.
const maxMismatched = 64

// restoreWithoutState registers a replica that has a log but no state.
func (l *loop) restoreWithoutState(r *replica, st *raftstate.State) error {
	r.stateLost, r.refillWaitTick = true, l.tick
	r.rangeID.Store(st.RangeID) // the stale range is deleted when a snapshot replaces it
	// Keep the entire log, because a candidate's snapshot can be older than the local commit index.
	r.raftApplied, r.flushed = r.hard.Commit, r.st.Base.Index
	if len(r.st.Refs) > 0 { // otherwise an interrupted rollback may have left a base that was never committed
		r.resetHistory(r.st.Base)
	} else {
		r.resetHistory(history.EntryID{})
	}
	if err := r.initRaftNode(l.cfg, r.hard.Commit); err != nil {
		return err
	}
	l.registerReplica(r)
	l.markDirty(r)
	l.cfg.Logger.Log(context.Background(), telemetry.LevelDetail, "replica lost its state; it continues to vote while waiting for a snapshot", "drive", l.drive.ID, "group", r.group, "raft_id", r.id)
	return nil
}

// skipApply reports committed entries to Raft as applied without applying them. The snapshot that
// the replica is waiting for will include their effects.
func (l *loop) skipApply(r *replica, m *pb.Message) {
	for _, resp := range m.GetResponses() {
		l.deliverResponse(r, resp)
	}
	if e := m.GetEntries(); len(e) > 0 && !r.refilling {
		r.raftApplied = e[len(e)-1].GetIndex()
	}
}

// acceptsAppend reports whether a replica that has lost its state may accept an append message. A
// learner must reject the message. Otherwise it would appear to have caught up, and could replace a
// member that has state. A replica that is installing a requested snapshot must also reject the
// message; see startRefill.
func (r *replica) acceptsAppend(m *Message) bool {
	if m.Learner || r.refilling {
		return false
	}
	if base := &r.st.Base; base.Term == 0 && base.Index == m.Raft.GetIndex() && m.Raft.GetTerm() >= r.hard.Term {
		base.Term = m.Raft.GetLogTerm() // a truncated entry was committed, so every leader has the same term for it
	}
	return true
}

// requestStateFromCandidate requests a snapshot from a candidate whose log is older than this
// replica's log. Raft does not let the replica vote for such a candidate, and the group may have no
// other candidate. With the snapshot, this replica can become leader itself.
func (l *loop) requestStateFromCandidate(r *replica, m *Message) {
	last := r.st.Last()
	term, err := r.st.Term(last)
	if m.Raft.GetIndex() < r.st.Base.Index { // the local log starts after any snapshot that this candidate could send
		return
	}
	if err != nil || cmp.Or(cmp.Compare(m.Raft.GetLogTerm(), term), cmp.Compare(m.Raft.GetIndex(), last)) >= 0 {
		return
	}
	l.send(Message{Group: r.group, From: l.drive.ID, To: m.From, Control: &Control{Kind: StateRequest, From: r.id, To: m.Raft.GetFrom()}})
}

// offerState makes a standby without a leader offer its state to the voters. If no voter has state,
// there is no candidate to request it from, and the voters do not know the other members.
func (l *loop) offerState(r *replica) {
	if r.lead != raft.None || !r.config.IsStandby(r.id) {
		return
	}
	index := r.applied.Load()
	term, err := r.st.Term(index)
	if err != nil {
		return
	}
	for _, voter := range r.config.Voters() {
		offer := &Control{Kind: StateOffer, From: r.id, To: voter, Index: index, Term: term}
		l.send(Message{Group: r.group, From: l.drive.ID, To: r.config.Members[voter], Control: offer})
	}
}

// onStateOffer requests the offered state if r needs it and has all later entries, so that nothing
// is lost. It requests one snapshot at a time, and prefers another standby after a failure.
func (l *loop) onStateOffer(r *replica, m *Message) {
	c, pause := m.Control, uint64(maintenanceTicks)
	if c.From == r.refill.offerFrom {
		pause = reportTTLTicks
	}
	if r.isReceivingState() {
		r.refill.offerTick = l.tick
	}
	if !r.stateLost || l.tick < r.refill.offerTick+pause || !r.st.ContinuesFrom(history.EntryID{Index: c.Index, Term: c.Term}) {
		return
	}
	r.refill.offerFrom, r.refill.offerTick = c.From, l.tick
	l.send(Message{Group: r.group, From: l.drive.ID, To: m.From, Control: &Control{Kind: StateRequest, From: r.id, To: c.From}})
}

func (r *replica) isReceivingState() bool {
	return r.stateLost && (r.refilling || r.refill.incoming.Load() > 0)
}

// hasActiveLeader reports whether r has recently received a message from its leader. r.lead is not
// enough, because Raft never clears it in a replica that cannot campaign.
func (l *loop) hasActiveLeader(r *replica) bool {
	return r.lead != raft.None && l.tick-r.leaderContactTick <= 2*uint64(l.cfg.ElectionTicks)
}

// newRefillMessage returns the snapshot message for a refill that does not come from the leader. It
// has the initial term, so that Raft ignores the message if it arrives late. Otherwise Raft would
// treat the sender as the leader.
func newRefillMessage(from, to uint64) *pb.Message {
	return &pb.Message{Type: pb.MsgSnap.Enum(), To: new(to), From: new(from), Term: new(uint64(raftlog.InitialTerm))}
}

// onStateRequest sends a snapshot to the requesting member, unless too many snapshots are already
// being sent. If r is the leader, it also acknowledges the request, so that the member keeps
// waiting instead of reporting itself as lost.
func (l *loop) onStateRequest(r *replica, from uint64) {
	r.refillWaitTick = l.tick
	if !r.config.IsMember(from) {
		return
	}
	if r.lead == raft.None && !r.stateLost && !r.isStreamingTo(from) {
		l.sendSnapshot(r, newRefillMessage(r.id, from))
	}
	if !r.isLeader() {
		return
	}
	l.send(Message{Group: r.group, From: l.drive.ID, To: r.config.Members[from], Control: &Control{Kind: StateRequest, From: r.id, To: from}})
	r.awaitingState[from] = l.tick + reportTTLTicks
	delete(r.reportedLost, from) // the member may have reported itself as lost before its KV was recreated
	if !r.isStreamingTo(from) {
		l.sendSnapshot(r, &pb.Message{Type: pb.MsgSnap.Enum(), To: new(from), From: new(r.id), Term: new(r.hard.Term)})
	}
}

// startRefill starts to install a requested snapshot, provided that the local log continues from
// the snapshot's last entry. Otherwise it returns false, and Raft installs the snapshot and resets
// the log.
//
// The replica accepts no entries until the snapshot is in the KV. This prevents the replica from
// applying an entry that a power failure could still remove from the log.
func (l *loop) startRefill(r *replica, m *Message) bool {
	if r.refilling || m.staged == nil {
		return r.refilling
	}
	at := m.staged.at
	if !r.st.ContinuesFrom(at) {
		if len(r.refill.mismatched) < maxMismatched {
			r.refill.mismatched = append(slices.Clip(r.refill.mismatched), at.Index)
		}
		return false
	}
	if at.Index == r.st.Base.Index {
		r.st.Base = at
	}
	config, err := raftgroup.DecodeConfig(m.Raft.GetSnapshot().GetData())
	if err != nil {
		return false
	}
	l.processAllReady(r)
	r.refilling, r.flushed = true, at.Index // retain the log from this index on
	l.queueInstall(r, &installJob{staged: m.staged, config: config})
	m.staged = nil
	return true
}

// finishRefill recreates the Raft node as after a restart, so that Raft redelivers the entries
// committed after the snapshot.
func (l *loop) finishRefill(r *replica, job *installJob) {
	l.processAllReady(r)
	at := job.staged.at.Index
	r.stateLost, r.refilling, r.config = false, false, job.config
	r.raftApplied, r.flushed, r.hard.Commit = at, at, max(r.hard.Commit, at)
	r.resetHistory(job.staged.at)
	if err := r.initRaftNode(l.cfg, at); err != nil {
		l.haltReplica(r, err)
		l.writeTombstone(r.group, r.id, true)
		return
	}
	l.markDirty(r)
	if r.history.LastRecovery().Start == r.st.LastID() {
		l.announceRecovery(r)
	}
	l.cfg.Logger.Log(context.Background(), telemetry.LevelDetail, "replica state restored", "drive", l.drive.ID, "group", r.group, "raft_id", r.id)
}
