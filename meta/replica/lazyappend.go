package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"holdfast/meta/raftlog"
)

// Lazy replication. The leader sends new entries immediately to only as many followers as it needs
// for a quorum. These are the eager followers. The other followers are lazy: they receive entries
// once per heartbeat interval, so they can store many entries with one wake-up and one fdatasync.
// Durability is unchanged, because a commit only requires a quorum. An entry that is not committed
// within eagerQuorumTimeout is sent to all followers, which limits the delay that one slow disk can
// cause.
//
// The eager followers are the next voters after the leader in ring order, so eager and lazy
// followers are spread evenly over the drives. While an eager follower is behind, the leader sends
// entries to all followers immediately.

// eagerQuorumTimeout is how long the leader waits for the eager followers to acknowledge an entry
// before it sends the entry to all followers. It is longer than a normal write and short compared
// with a disk stall.
const eagerQuorumTimeout = 50 * time.Millisecond

// followerPlan specifies how a leader replicates to each follower until the next tick.
type followerPlan struct {
	lazy    []uint64 // followers that receive entries once per heartbeat interval
	urgent  bool     // whether delays are disabled because an eager follower is behind
	last    uint64   // last log index at planning time, which eager followers must reach by the next tick
	probing []uint64 // followers whose log position is unknown
}

func (p *followerPlan) isLazy(follower uint64) bool {
	return !p.urgent && slices.Contains(p.lazy, follower)
}

// updateFollowerPlan recomputes the plan of r. If the set of lazy followers changes, it first sends
// the delayed messages, so that entries arrive in order.
func (l *loop) updateFollowerPlan(r *replica) {
	next := l.planFollowers(r)
	if next.urgent || !slices.Equal(next.lazy, r.plan.lazy) {
		l.sendDelayedAppends(func(other *replica) bool { return other == r })
	}
	r.plan = next
}

func (l *loop) planFollowers(r *replica) (plan followerPlan) {
	if !r.isLeader() || r.config.IsJoint() {
		return plan
	}
	voters := r.config.Voters()
	self := slices.Index(voters, r.id)
	if self < 0 {
		return plan
	}
	behind := make(map[uint64]bool, len(voters))
	r.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		if p.State != tracker.StateReplicate {
			plan.probing = append(plan.probing, raftID)
		}
		behind[raftID] = p.State != tracker.StateReplicate || !l.isActive(r, raftID) || p.Match < r.plan.last ||
			l.tick < r.awaitingState[raftID] // a follower without state cannot lead, so another follower needs the entries too
	})
	for k, follower := range l.followersByPreference(r, voters, self) {
		switch {
		case k < len(voters)/2:
			plan.urgent = plan.urgent || behind[follower]
		case follower != r.preferred && !slices.Contains(plan.probing, follower):
			plan.lazy = append(plan.lazy, follower)
		}
	}
	// A local standby gets its entries immediately, so that it has them if the leader's disk fails.
	for _, standby := range r.config.Standbys {
		if l.host.driveLoop(r.config.Members[standby]) == nil && !slices.Contains(plan.probing, standby) {
			plan.lazy = append(plan.lazy, standby)
		}
	}
	plan.last = r.st.Last()
	return plan
}

// followersByPreference returns the voters after voters[self] in ring order, except that voters on
// fallback drives come last.
func (l *loop) followersByPreference(r *replica, voters []uint64, self int) []uint64 {
	preferred, fallback := make([]uint64, 0, len(voters)), []uint64(nil)
	for k := 1; k < len(voters); k++ {
		if follower := voters[(self+k)%len(voters)]; l.isFallback(r.config.Members[follower]) {
			fallback = append(fallback, follower)
		} else {
			preferred = append(preferred, follower)
		}
	}
	return append(preferred, fallback...)
}

// transferLeadership starts a leadership transfer. The group accepts no proposals until the target
// has caught up, so delayed entries are sent immediately.
func (l *loop) transferLeadership(r *replica, target uint64) {
	l.sendDelayedAppends(func(other *replica) bool { return other == r })
	r.plan.urgent = true
	r.node.TransferLeader(target)
	l.markDirty(r)
}

// maxDelayedBytes is the maximum total size of the delayed entries in one loop.
const maxDelayedBytes = 1 << 20

// maxDelayedMessages is the maximum number of delayed messages in one loop. Raft stops sending to a
// follower that has too many unacknowledged messages.
const maxDelayedMessages = maxInflightMessages * 3 / 4

// delayQueue holds the append messages for lazy followers, in order.
type delayQueue struct {
	messages []delayedAppend
	bytes    int
	timerSet bool // whether a call to sendOverdueAppends is scheduled
}

type delayedAppend struct {
	response
	last  uint64 // index of the last entry in the message
	since time.Time
}

func (l *loop) delayAppend(r *replica, m *pb.Message) {
	b, entries := &l.delayed, m.GetEntries()
	b.bytes += raftlog.DataBytes(entries)
	b.messages = append(b.messages, delayedAppend{response{r, m}, entries[len(entries)-1].GetIndex(), time.Now()})
	l.startDelayTimer(eagerQuorumTimeout)
}

func (l *loop) startDelayTimer(delay time.Duration) {
	if !l.delayed.timerSet {
		l.delayed.timerSet = true
		time.AfterFunc(delay, func() { l.in.addCall((*loop).sendOverdueAppends) })
	}
}

// sendOverdueAppends sends the delayed entries that were not committed within eagerQuorumTimeout.
// The affected groups then send all entries without delay until the next tick.
func (l *loop) sendOverdueAppends() {
	l.delayed.timerSet = false
	now, next := time.Now(), time.Duration(0)
	for _, m := range l.delayed.messages {
		if m.r.plan.urgent || m.last <= m.r.hard.Commit {
			continue
		}
		if left := eagerQuorumTimeout - now.Sub(m.since); left <= 0 {
			m.r.plan.urgent = true
		} else if next == 0 {
			next = left
		}
	}
	l.sendDelayedAppends(func(r *replica) bool { return r.plan.urgent })
	if next > 0 {
		l.startDelayTimer(next)
	}
}

// sendDelayedAppends sends the delayed messages of the replicas for which match returns true.
func (l *loop) sendDelayedAppends(match func(*replica) bool) {
	b := &l.delayed
	rest := b.messages[:0]
	b.bytes = 0
	for _, m := range b.messages {
		if !match(m.r) {
			rest = append(rest, m)
			b.bytes += raftlog.DataBytes(m.m.GetEntries())
		} else if !m.r.stopped {
			l.bufferMessage(m.r, m.m)
		}
	}
	clear(b.messages[len(rest):])
	b.messages = rest
}

func matchAllReplicas(*replica) bool { return true }

// holdCommitUpdate delays an append message that has no entries and only updates the commit index.
// The next append usually supersedes such a message, so the delay halves the number of messages per
// write. If Raft is probing the follower, the message is held only until the next tick. Heartbeat
// responses are held in the same queue, and are sent with the next outgoing heartbeats.
func (r *replica) holdCommitUpdate(m *pb.Message) {
	r.discardHeldMessages(m.GetTo())
	r.held = append(r.held, m)
}

func (r *replica) discardHeldMessages(recipient uint64) {
	r.held = slices.DeleteFunc(r.held, func(m *pb.Message) bool { return m.GetTo() == recipient })
}

func (l *loop) sendHeldMessages(r *replica, sendAll bool) {
	r.held = slices.DeleteFunc(r.held, func(m *pb.Message) bool {
		if !sendAll && !slices.Contains(r.plan.probing, m.GetTo()) {
			return false
		}
		l.bufferMessage(r, m)
		return true
	})
}

// alignHeartbeats makes a new leader send its heartbeats on the same ticks as the other leaders on
// this drive. Otherwise Raft would count the heartbeat interval from the moment of the election.
func (l *loop) alignHeartbeats(r *replica) {
	if !r.isLeader() || r.heartbeatsAligned {
		return
	}
	r.heartbeatsAligned = true
	for range (l.tick - 1) % uint64(l.cfg.HeartbeatTicks) {
		r.node.Tick()
	}
}
