package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/meta/history"
)

// Admission of messages. Every message carries a stamp of its sender's history. If the stamp does not
// prove that the sender and the recipient share one history, the message is held back and the two
// exchange their full claims. history.Judge then decides whether they cooperate, or which one yields.

// claimTTLTicks is how long the claim of another replica is cached.
const claimTTLTicks = 100

// claimKey identifies a replica on another drive.
type claimKey struct {
	group uint32
	drive id.Drive
}

// peerClaim holds the last claim of another replica, or nil while it has only been requested.
type peerClaim struct {
	claim *history.Claim
	tick  uint64
	held  *Message // the latest message that waits for the claim
}

// setHistory replaces the history of r.
func (r *replica) setHistory(h history.History) {
	r.historyMu.Lock()
	defer r.historyMu.Unlock()
	r.history = h
}

// resetHistory sets the history of r to that of a state with the current configuration.
func (r *replica) resetHistory(applied history.EntryID) {
	r.scheduled = applied
	r.setHistory(history.History{Lineage: r.config.Lineage, Last: applied, Partial: r.stateLost})
	r.advanceHistory()
}

// advanceHistory extends the history of r to its commit index.
func (r *replica) advanceHistory() {
	h, commit := r.history, min(r.hard.Commit, r.st.Last())
	if r.installing || h.Last.Index >= commit || len(r.st.Refs) == 0 {
		return
	}
	for index := max(h.Last.Index, r.st.Base.Index) + 1; index <= commit; index++ {
		h.Advance(history.EntryID{Index: index, Term: r.st.Ref(index).Term})
	}
	r.setHistory(h)
}

// claim returns the claim of r.
func (l *loop) claim(r *replica) *history.Claim {
	active := (r.isLeader() || l.hasActiveLeader(r)) && r.history.Last.Term == r.hard.Term
	electing := !l.isIsolated(r) || l.tick < r.electingUntil
	return &history.Claim{History: r.history, Active: active, Electing: !active && electing, NextRaftID: r.config.Next, Tail: r.tail()}
}

// localClaims returns the histories of the group's other replicas on this host.
func (l *loop) localClaims(r *replica) (claims []*history.Claim) {
	for _, other := range l.host.allLoops() {
		if peer := other.runningReplica(r.group); peer != nil && other != l {
			peer.historyMu.Lock()
			claims = append(claims, &history.Claim{History: peer.history, Tail: peer.initialTail})
			peer.historyMu.Unlock()
		}
	}
	return claims
}

// CommittedChanges returns a number that changes whenever a replica on a local drive commits an entry,
// except in the system group. It does not block.
func (h *Host) CommittedChanges(drive id.Drive) (n uint64) {
	if l := h.driveLoop(drive); l != nil {
		for group, r := range *l.published.Load() {
			if r.historyMu.Lock(); group != 0 {
				n += r.history.Last.Index
			}
			r.historyMu.Unlock()
		}
	}
	return n
}

// judgeLocally stops r if a recovery on this host has superseded it.
func (l *loop) judgeLocally(r *replica) {
	for _, peer := range l.localClaims(r) {
		if !r.stopped && l.judge(r.group, peer) == history.Yield {
			l.yield(r.group, &peer.History, func() {})
		}
	}
}

// stamped returns m with the stamp of its sender r.
func (r *replica) stamped(m Message) Message {
	m.Stamp, m.Checksum = r.history.Stamp(), r.st.Checksum(r.history.Last)
	return m
}

// send queues a message from this drive's replica, if any, of the message's group.
func (l *loop) send(m Message) {
	if r := l.replicas[m.Group]; r != nil {
		m = r.stamped(m)
	}
	l.out.add(m)
}

// sendClaim sends the claim of the group's replica to a drive. A replica that does not run has no
// claim, so that it cannot make a running one yield.
func (l *loop) sendClaim(group uint32, to id.Drive, kind ControlKind) {
	c := &Control{Kind: kind, Claim: &history.Claim{}}
	if r := l.replicas[group]; r != nil {
		c.Claim = l.claim(r)
	}
	l.send(Message{Group: group, From: l.drive.ID, To: to, Control: c})
}

// judge returns the verdict on the group's running or halted replica, given the claim of another drive.
func (l *loop) judge(group uint32, peer *history.Claim) history.Verdict {
	if r := l.replicas[group]; r != nil {
		return history.Judge(l.claim(r), peer)
	}
	switch own := l.halted[group].history; {
	case isCovered(own.Last, &peer.History) || history.Judge(&history.Claim{History: own}, peer) == history.Cooperate:
		return history.Cooperate
	case peer.Active:
		return history.Yield
	}
	return history.Ignore
}

// onClaim handles a ClaimRequest or a ClaimReport.
func (l *loop) onClaim(m *Message) {
	peer := m.Control.Claim
	if m.Control.Kind == ClaimRequest {
		if r := l.replicas[m.Group]; r != nil && peer.Tail.Index > 0 && l.recentClaim(m.Group, m.From) == nil {
			l.onLateVoter(r)
		}
		l.sendClaim(m.Group, m.From, ClaimReport)
	}
	key := claimKey{m.Group, m.From}
	held := l.claims[key].held
	l.claims[key] = peerClaim{claim: peer, tick: l.tick}
	switch r, verdict := l.replicas[m.Group], l.judge(m.Group, peer); {
	case verdict == history.Yield:
		l.yield(m.Group, &peer.History, func() {})
	case verdict == history.Cooperate && r != nil:
		if l.checkEntry(r, m) && l.observeCommit(r, peer.History.Last) && held != nil {
			l.onMessage(held)
		}
	}
}

// cooperatingHistory returns the history of the sender of m, if its claim is cached and the two
// replicas share one history. Otherwise it returns nil.
func (l *loop) cooperatingHistory(m *Message) *history.History {
	peer := l.claims[claimKey{m.Group, m.From}].claim
	if peer == nil || peer.History.Last.Index == 0 || l.judge(m.Group, peer) != history.Cooperate {
		return nil
	}
	return &peer.History
}

// admit reports whether m comes from the history of the group's replica on this drive. r is that
// replica, or nil if none is running.
func (l *loop) admit(r *replica, m *Message) bool {
	own := l.halted[m.Group].history
	if r != nil {
		own = r.history
	}
	if !own.Matches(m.Stamp) {
		if peer := l.cooperatingHistory(m); peer == nil || peer.Last.Term != m.Stamp.Last.Term {
			key := claimKey{m.Group, m.From}
			last, ok := l.claims[key]
			if !ok || l.tick >= last.tick+rankTicks {
				last = peerClaim{tick: l.tick}
				l.sendClaim(m.Group, m.From, ClaimRequest)
			}
			if m.staged == nil { // the loop deletes the data of an unused snapshot
				last.held = new(*m)
			}
			l.claims[key] = last
			return false
		}
	}
	return r == nil || l.checkEntry(r, m) && l.observeCommit(r, m.Stamp.Last)
}

// checkEntry returns false if the sender of m has committed another entry than r with the same term
// and index. That can happen if a snapshot included a leader's memory. The follower yields.
func (l *loop) checkEntry(r *replica, m *Message) bool {
	sum := r.st.Checksum(m.Stamp.Last)
	if sum == m.Checksum || sum == 0 || m.Checksum == 0 {
		return true
	}
	if r.isLeader() { // the follower may not have the entry in the leader's own stamp
		l.out.add(Message{
			Group: r.group, From: l.drive.ID, To: m.From, Stamp: m.Stamp, Checksum: sum,
			Control: &Control{Kind: ClaimReport, Claim: l.claim(r)},
		})
	} else if t := m.Raft.GetType(); m.Control != nil && m.From == r.config.Members[r.lead] ||
		(t == pb.MsgApp || t == pb.MsgHeartbeat) && m.Raft.GetTerm() >= r.hard.Term {
		r.fork = history.Fork{Entry: m.Stamp.Last, Checksum: m.Checksum}
		l.yield(r.group, &history.History{}, func() {})
	}
	return false
}
