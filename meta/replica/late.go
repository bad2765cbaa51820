package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Lazy replication. The leader sends new entries immediately to just enough followers to form a
// quorum with itself. These are the eager followers. The remaining, lazy followers receive entries
// once per heartbeat interval, so they can store many entries with one wake-up and one fdatasync.
// Durability is unchanged, because a commit only requires a quorum. An entry that is not committed
// within eagerQuorumTimeout is sent to all followers, which limits the delay that one slow disk can
// cause.
//
// The eager followers are the next voters after the leader in ring order, so both roles are spread
// evenly over the drives. While an eager follower is behind, the leader sends entries to all
// followers immediately.

// eagerQuorumTimeout is how long the eager followers have to acknowledge an entry. It is longer
// than a normal write and short compared with a disk stall.
const lateAfter = 50 * time.Millisecond

// followerPlan specifies how a leader replicates to each follower until the next tick.
type division struct {
	late    []uint64 // followers that receive entries once per heartbeat interval
	urgent  bool     // whether delays are disabled because an eager follower is behind
	last    uint64   // last log index at planning time, which eager followers must reach by the next tick
	probing []uint64 // followers whose log position is unknown
}

func (d *division) has(follower uint64) bool { return !d.urgent && slices.Contains(d.late, follower) }

// updateFollowerPlan recomputes the plan of r. If the set of lazy followers changes, it first sends
// the delayed messages, so that entries arrive in order.
func (l *loop) divide(r *replica) {
	next := l.division(r)
	if next.urgent || !slices.Equal(next.late, r.late.late) {
		l.releaseLate(func(other *replica) bool { return other == r })
	}
	r.late = next
}

func (l *loop) division(r *replica) (d division) {
	if !r.leads() || r.config.joint() {
		return d
	}
	voters := r.config.voters()
	self := slices.Index(voters, r.id)
	if self < 0 {
		return d
	}
	behind := make(map[uint64]bool, len(voters))
	r.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		if p.State != tracker.StateReplicate {
			d.probing = append(d.probing, raftID)
		}
		behind[raftID] = p.State != tracker.StateReplicate || !l.active(r, raftID) || p.Match < r.late.last ||
			l.tick < r.needy[raftID] // a stateless follower cannot lead, so another follower needs the entries too
	})
	for k := 1; k < len(voters); k++ {
		follower := voters[(self+k)%len(voters)]
		switch {
		case k <= len(voters)/2:
			d.urgent = d.urgent || behind[follower]
		case follower != r.heir && !slices.Contains(d.probing, follower):
			d.late = append(d.late, follower)
		}
	}
	d.last = r.st.last()
	return d
}

// transferLeadership starts a leadership transfer. The group accepts no proposals until the target
// has caught up, so delayed entries are sent immediately.
func (l *loop) handOver(r *replica, to uint64) {
	l.releaseLate(func(other *replica) bool { return other == r })
	r.late.urgent = true
	r.node.TransferLeader(to)
	l.touch(r)
}

// maxDelayedBytes is the maximum total size of the delayed entries in one loop.
const maxLateBytes = 1 << 20

// maxDelayedMessages is the maximum number of delayed messages in one loop. Raft stops sending to a
// follower that has too many unacknowledged messages.
const maxLateMessages = maxInflightMessages * 3 / 4

// delayQueue holds the append messages for lazy followers, in order.
type lateBox struct {
	messages []lateMessage
	bytes    int
	watched  bool // whether a call to sendOverdueAppends is scheduled
}

type lateMessage struct {
	response
	last  uint64 // index of the last entry in the message
	since time.Time
}

func (l *loop) delay(r *replica, m *pb.Message) {
	b, entries := &l.late, m.GetEntries()
	b.bytes += dataBytes(entries)
	b.messages = append(b.messages, lateMessage{response{r, m}, entries[len(entries)-1].GetIndex(), time.Now()})
	l.watchLate(lateAfter)
}

func (l *loop) watchLate(after time.Duration) {
	if !l.late.watched {
		l.late.watched = true
		time.AfterFunc(after, func() { l.in.call((*loop).hasten) })
	}
}

// sendOverdueAppends sends the delayed entries of groups that did not reach a quorum within
// eagerQuorumTimeout. It disables delays for those groups until the next tick.
func (l *loop) hasten() {
	l.late.watched = false
	now, next := time.Now(), time.Duration(0)
	for _, m := range l.late.messages {
		if m.r.late.urgent || m.last <= m.r.hard.commit {
			continue
		}
		if left := lateAfter - now.Sub(m.since); left <= 0 {
			m.r.late.urgent = true
		} else if next == 0 {
			next = left
		}
	}
	l.releaseLate(func(r *replica) bool { return r.late.urgent })
	if next > 0 {
		l.watchLate(next)
	}
}

// sendDelayedAppends sends the delayed messages of the replicas for which match returns true.
func (l *loop) releaseLate(of func(*replica) bool) {
	b := &l.late
	rest := b.messages[:0]
	b.bytes = 0
	for _, m := range b.messages {
		if !of(m.r) {
			rest = append(rest, m)
			b.bytes += dataBytes(m.m.GetEntries())
		} else if !m.r.gone {
			l.post(m.r, m.m)
		}
	}
	clear(b.messages[len(rest):])
	b.messages = rest
}

func everyReplica(*replica) bool { return true }

// holdCommitUpdate delays an append message that has no entries and only updates the commit index.
// The next append usually supersedes it, which halves the number of messages per write. A message
// to a follower that is being probed is held only until the next tick. Heartbeat responses share
// the same queue and are sent with the next outgoing heartbeats.
func (r *replica) hold(m *pb.Message) {
	r.unhold(m.GetTo())
	r.held = append(r.held, m)
}

func (r *replica) unhold(to uint64) {
	r.held = slices.DeleteFunc(r.held, func(m *pb.Message) bool { return m.GetTo() == to })
}

func (l *loop) releaseHeld(r *replica, all bool) {
	r.held = slices.DeleteFunc(r.held, func(m *pb.Message) bool {
		if !all && !slices.Contains(r.late.probing, m.GetTo()) {
			return false
		}
		l.post(r, m)
		return true
	})
}

// alignHeartbeats aligns a new leader's heartbeats with those of the other leaders on this drive.
// By default, Raft starts the heartbeat interval at the election.
func (l *loop) fallInStep(r *replica) {
	if !r.leads() || r.inStep {
		return
	}
	r.inStep = true
	for range (l.tick - 1) % uint64(l.cfg.HeartbeatTicks) {
		r.node.Tick()
	}
}
