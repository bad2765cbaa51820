package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"
)

// Vote delay after a crash. If a disk acknowledges a sync without persisting the data, a replica
// can lose entries that it has acknowledged. When only one node loses power, the other nodes still
// have those entries, and so does any leader they elect. But if the crashed node restarts before
// that election, its vote could elect a candidate that lacks the entries.
//
// After a crash, replicas therefore neither vote nor campaign until the other nodes have had time
// to elect a leader. If all nodes crash, the first elections are delayed by the same amount.

// voteDelayTimeouts is the length of the vote delay, as a multiple of the minimum election timeout.
// The other members need one timeout to detect the loss of the leader, and a second timeout to
// elect a new leader.
const voteDelayTimeouts = 2

func (l *loop) startVoteDelay() {
	if l.drive.Crashed && l.cfg.Transport != nil { // in a single-process cluster, all other replicas have crashed too
		l.voteDelayUntil = uint64(voteDelayTimeouts * l.cfg.ElectionTicks)
	}
}

func (l *loop) inVoteDelay() bool { return l.tick < l.voteDelayUntil }

// dropDuringVoteDelay reports whether m must be dropped. During the vote delay, messages that
// request a vote or a campaign are dropped. If m is a leadership transfer, dropDuringVoteDelay also
// sends an explicit decline, because the leader accepts no proposals while the transfer is pending.
func (l *loop) dropDuringVoteDelay(m *Message) bool {
	if !l.inVoteDelay() {
		return false
	}
	switch m.Raft.GetType() {
	case pb.MsgTimeoutNow:
		decline := &Control{Kind: LeadershipDecline, From: m.Raft.GetTo(), To: m.Raft.GetFrom()}
		l.send(Message{Group: m.Group, From: l.drive.ID, To: m.From, Control: decline})
		return true
	case pb.MsgVote, pb.MsgPreVote:
		l.sendClaim(m.Group, m.From, ClaimReport) // the candidate may be from an older snapshot
		return true
	}
	return false
}
