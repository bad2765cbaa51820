package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/meta/history"
	"holdfast/meta/raftstate"
	"holdfast/proto/metapb"
)

// proposalResult is the result or the error of a proposal.
type proposalResult struct {
	result *metapb.Result
	err    error
}

// proposal is a pending command or configuration change. Ownership passes from the inbox to the
// loop, and then to the applier.
type proposal struct {
	group uint32
	data  []byte
	cmd   *metapb.Command // decoded form of data, kept until the proposal has a log index
	conf  *pb.ConfChangeV2
	term  uint64              // the only term in which the proposal may be appended; 0 means any
	after uint64              // an index that was committed before the proposal was submitted
	at    history.EntryID     // index and term, once Raft has assigned them
	done  chan proposalResult // capacity 1, so that sending the result never blocks
}

func newProposal(group uint32, data []byte) *proposal {
	return &proposal{group: group, data: data, done: make(chan proposalResult, 1)}
}

// finish completes the proposal. Only the first result is delivered.
func (p *proposal) finish(result proposalResult) { trySend(p.done, result) }

func (p *proposal) fail(err error) { p.finish(proposalResult{err: err}) }

// failUnknown fails the proposal with an UnknownOutcomeError.
func (p *proposal) failUnknown() {
	u := &UnknownOutcomeError{Group: p.group, Index: p.at.Index, Term: p.at.Term, After: p.after}
	if u.Index == 0 {
		u.Term = p.term
	}
	p.fail(u)
}

// readRequest is a pending read. It completes when the leader has confirmed its leadership and
// applied every entry that was committed when the request was made.
type readRequest struct {
	group uint32
	done  chan readResult
}

type readResult struct {
	replica *replica
	err     error
}

// finishReads completes reads. Only the first result for each read is delivered.
func finishReads(result readResult, reads ...*readRequest) {
	for _, q := range reads {
		trySend(q.done, result)
	}
}

// confirmedReads holds reads that can complete once the replica has applied the entry at index.
type confirmedReads struct {
	index uint64
	reads []*readRequest
}

// onProposals passes proposals to Raft, batched by group.
func (l *loop) onProposals(proposals []*proposal) {
	var touched []*replica
	for _, p := range proposals {
		r := l.replicas[p.group]
		if r == nil || !r.isLeader() || p.term != 0 && p.term != r.hard.Term || r.fenced.containsCommand(p.data) {
			p.fail(ErrNotLeader)
			continue
		}
		if len(r.incoming) == 0 {
			touched = append(touched, r)
		}
		r.incoming = append(r.incoming, p)
	}
	for _, r := range touched {
		for rest := r.incoming; len(rest) > 0; {
			rest = rest[l.proposeBatch(r, rest):]
		}
		r.incoming = clearForReuse(r.incoming)
		l.markDirty(r)
	}
}

// proposeBatch submits to Raft as many proposals as fit in one message. It returns the number of
// proposals consumed.
func (l *loop) proposeBatch(r *replica, proposals []*proposal) int {
	n, size := 0, 0
	for n < len(proposals) && (n == 0 || size+len(proposals[n].data) <= maxProposalBytes) {
		size += len(proposals[n].data)
		n++
	}
	entries := make([]*pb.Entry, n)
	for i, p := range proposals[:n] {
		entries[i] = &pb.Entry{Data: p.data}
	}
	err := r.node.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: new(r.id), Entries: entries})
	// An error means that nothing was appended, because too many entries are uncommitted or a
	// leadership transfer is in progress.
	if err != nil {
		for _, p := range proposals[:n] {
			p.fail(ErrOverloaded)
		}
		return n
	}
	r.unindexed = append(r.unindexed, proposals[:n]...)
	return n
}

// assignIndexes matches newly appended entries to their proposals, and caches the decoded commands.
// Matching is by order: both entries and proposals are in the order in which Raft accepted them,
// and only proposals produce entries with data.
func (r *replica) assignIndexes(entries []*pb.Entry, cache *raftstate.CommandCache) {
	n := 0
	for _, e := range entries {
		if n == len(r.unindexed) {
			break
		}
		if e.GetTerm() != r.hard.Term || len(e.GetData()) == 0 {
			continue
		}
		p := r.unindexed[n]
		p.at = history.EntryID{Index: e.GetIndex(), Term: e.GetTerm()}
		if p.cmd != nil {
			cache.Put(r.group, p.at, p.cmd)
			p.cmd = nil
		}
		r.awaiting = append(r.awaiting, p)
		n++
	}
	r.unindexed = slices.Delete(r.unindexed, 0, n)
}

// takeProposals removes and returns the proposals for the committed entries. Element i of the
// result belongs to entries[i]. The result is nil if no entry has a proposal.
func (r *replica) takeProposals(entries []*pb.Entry) []*proposal {
	var out []*proposal
	first, last := entries[0].GetIndex(), entries[len(entries)-1].GetIndex()
	for len(r.awaiting) > 0 && r.awaiting[0].at.Index <= last {
		p := r.awaiting[0]
		r.awaiting = r.awaiting[1:]
		if p.at.Index < first || p.at.Term != entries[p.at.Index-first].GetTerm() {
			p.failUnknown()
			continue
		}
		if out == nil {
			out = make([]*proposal, len(entries))
		}
		out[p.at.Index-first] = p
	}
	return out
}

// failPendingRequests fails all pending proposals and reads when the replica's leadership ends.
func (r *replica) failPendingRequests() {
	for _, p := range slices.Concat(r.awaiting, r.unindexed, r.incoming) {
		p.failUnknown()
	}
	r.awaiting, r.unindexed, r.incoming = nil, nil, nil
	r.fenced = nil // fencing only applies within a term
	finishReads(readResult{err: ErrReadLost}, slices.Concat(r.reads, r.inflightReads)...)
	for _, c := range r.confirmed { // the applier may be stalled and never reach these indexes
		finishReads(readResult{err: ErrReadLost}, c.reads...)
	}
	r.reads, r.inflightReads, r.confirmed = nil, nil, nil
	r.held = r.held[:0]
}

// onReads queues reads. Each group has at most one ReadIndex request in flight, and reads that
// arrive in the meantime share the next one.
func (l *loop) onReads(reads []*readRequest) {
	for _, q := range reads {
		r := l.replicas[q.group]
		if r == nil || !r.isLeader() {
			finishReads(readResult{err: ErrNotLeader}, q)
			continue
		}
		r.reads = append(r.reads, q)
	}
	for _, q := range reads {
		if r := l.replicas[q.group]; r != nil && r.isLeader() {
			l.sendReadIndex(r)
		}
	}
}

// sendReadIndex sends one ReadIndex request for all queued reads, unless one is already in flight.
func (l *loop) sendReadIndex(r *replica) {
	if r.inflightReads != nil || len(r.reads) == 0 {
		return
	}
	r.inflightReads, r.reads = r.reads, nil
	r.readSeq++
	r.node.ReadIndex(encodeReadSeq(r.readSeq))
	l.markDirty(r)
}

// onReadState handles the response to a ReadIndex request.
func (l *loop) onReadState(r *replica, rs raft.ReadState) {
	if r.inflightReads == nil || decodeReadSeq(rs.RequestCtx) != r.readSeq {
		return
	}
	// If the leader is the sole voter, Raft confirms reads before the leader has committed an entry
	// in its term. After a restart, the commit index can therefore be lower than an index that the
	// leader has already acknowledged.
	confirmed := confirmedReads{index: max(rs.Index, r.termStart), reads: r.inflightReads}
	r.inflightReads = nil
	if r.applied.Load() >= confirmed.index {
		finishReads(readResult{replica: r}, confirmed.reads...)
	} else {
		r.confirmed = append(r.confirmed, confirmed)
	}
	l.sendReadIndex(r)
}

// finishAppliedReads completes the confirmed reads whose index has been applied.
func (r *replica) finishAppliedReads() {
	applied := r.applied.Load()
	for len(r.confirmed) > 0 && r.confirmed[0].index <= applied {
		finishReads(readResult{replica: r}, r.confirmed[0].reads...)
		r.confirmed = r.confirmed[1:]
	}
}
