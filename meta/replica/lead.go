package replica

import (
	"context"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/beat"
	"holdfast/internal/loglevel"
)

// The leader of a group decides who should lead it: here, once a second, and at once when somebody asks for it. While a group is handed
// over it takes no commands. So there is one hand-over at a time, and none to a member that would not take the group: one that is lost,
// that waits for its state, or that has just crashed.

const (
	// keepTicks is how long a leader keeps a group before it hands it to another for balance's sake: time
	// for what it was made the leader for, such as a move of the one who led before.
	keepTicks = 600
	// hesitateTicks is how long a member gets no group after it has begun to decline: longer than one that has crashed is cautious. Until
	// then that one would not take the group, and nobody would take commands. One that declines for longer has a slow disk, and takes it.
	hesitateTicks = 25
	// stuckTicks is how long a leader may stand still behind what its group has committed: longer than two syncs of a slow disk, and
	// shorter than requests wait.
	stuckTicks = 50
)

// chooseLeader hands a group over that another member should lead. asked, if it is not empty, is why the leader must go.
func (l *loop) chooseLeader(r *replica, asked string) {
	if !r.leads() || r.node.BasicStatus().LeadTransferee != raft.None {
		return
	}
	why, must := asked, true
	if asked == "" {
		why, must = l.unfit(r)
	}
	next := l.first(r)
	if why != "" {
		next = l.successor(r, must)
	}
	busy := r.config.joint() || len(r.sending) > 0 // another leader would restart the transfers
	if next == raft.None || !must && busy || l.tick < l.crashed[r.config.members[next]] {
		return
	}
	l.cfg.Logger.Log(context.Background(), loglevel.Detail, "handing over a group", "group", r.group, "drive", l.drive.ID, "to", r.config.members[next], "why", why)
	l.handOver(r, next)
}

// unfit returns why a leader here should go. If it must, any member that is able to lead will do; else only one that is fit.
func (l *loop) unfit(r *replica) (why string, must bool) {
	switch stuck := l.stuck(r); {
	case stuck:
		return "its drive is stuck", true
	case l.resigns.Load():
		return "its drive is about to stop", true
	case r.suspect.Load() != nil:
		return "it cannot read its state", true
	case l.leaves(l.drive.ID):
		return "its drive is emptied", false
	case l.tick < l.declined[l.drive.ID]:
		return "its disk is slower than the others'", false
	case l.tick < l.offered && l.hearsLate(r):
		return "its node responds slowly", false
	}
	return "", false
}

// successor is the able member that has least against it; of several the one that has most, as the group takes no commands until it has all;
// of these the next in the ring, so that the groups of one drive go to all others.
func (l *loop) successor(r *replica, must bool) (best uint64) {
	var least, most uint64
	voters, matches := r.config.voters(), l.able(r)
	for k := 1; k <= len(voters); k++ {
		next := voters[(slices.Index(voters, r.id)+k)%len(voters)]
		match, able := matches[next]
		against := l.against(r, next)
		if able && (must || against == 0) && (best == raft.None || against < least || against == least && match > most) {
			best, least, most = next, against, match
		}
	}
	return best
}

// able are the members that take a group over when they are asked, with the index up to which they have its log.
func (l *loop) able(r *replica) map[uint64]uint64 {
	all := map[uint64]uint64{}
	if len(r.givenUp) > 0 {
		return all
	}
	for _, m := range l.look(r).Members {
		switch other := l.host.loopOf(m.Drive); {
		case m.RaftID == r.id || !slices.Contains(r.config.conf.Voters, m.RaftID) || !m.replicates():
		case !m.Active || m.Lost || m.Restoring:
		case other != nil && other.resigns.Load():
		default:
			all[m.RaftID] = m.Match
		}
	}
	return all
}

// against is how much is against a member as the leader; 0: nothing. One that declines may not take the group. It says so every second as
// long as that is so, and is believed for longer: of several, the one that said it last comes last.
func (l *loop) against(r *replica, raftID uint64) uint64 {
	switch drive := r.config.members[raftID]; {
	case l.declined[drive] > l.tick:
		return l.declined[drive]
	case l.leaves(drive), l.slow[drive]:
		return 1
	}
	return 0
}

// first is the first of the fit members, if it is not the leader: so leaders are spread again after a drive came back. Only one that has
// everything gets the group: that takes one message.
func (l *loop) first(r *replica) uint64 {
	r.heir = raft.None
	if len(r.givenUp) > 0 || l.tick-r.ledFrom < keepTicks { // nobody else is elected without those that were given up
		return raft.None
	}
	for _, raftID := range r.config.voters() {
		if raftID == r.id {
			break
		}
		if l.against(r, raftID) == 0 {
			r.heir = raftID
			if l.able(r)[raftID] == r.st.last() {
				return raftID
			}
			break
		}
	}
	return raft.None
}

// askToGo has the leader of a group, if it is here, hand over to any member that is able.
func (h *Host) askToGo(group uint32) {
	h.toLeader(group, func(l *loop, r *replica) { l.chooseLeader(r, "it was asked to") })
}

// Resign hands the groups that are led here over to members in other processes, so that a host that is
// about to close costs its groups no election. It returns when they are led elsewhere or have nobody to
// go to, or when ctx ends: what is left then is found out by timeouts, as after a crash.
func (h *Host) Resign(ctx context.Context) { h.resign(ctx, slices.Collect(maps.Values(h.here()))...) }

func (h *Host) resign(ctx context.Context, loops ...*loop) {
	for _, l := range loops {
		l.resigns.Store(true)
		defer l.resigns.Store(false)
	}
	for {
		left := 0
		for _, l := range loops {
			n, _ := onLoop(ctx, l, (*loop).resign)
			left += n
		}
		if left == 0 || beat.Pause(ctx, tick) != nil {
			return
		}
	}
}

// resign returns how many groups are led here that another member could lead.
func (l *loop) resign() (n int) {
	for _, r := range l.replicas {
		if r.leads() && l.successor(r, true) != raft.None {
			n++
			l.chooseLeader(r, "")
		}
	}
	l.drain()
	return n
}

// reached is an applied index, and the tick since which a replica stands there.
type reached struct{ applied, since uint64 }

// stuck reports whether a leader gets no further while the others do. Heartbeats need no disk: so a leader whose disk hangs keeps its
// group, and its followers commit entries without it; but it applies none, and clients that read or write wait in vain. Where all disks are
// slow it is not behind, and stays; and where its group has no majority without it, nothing is committed, and nobody could take over. When
// the log is known to hang all groups that are led from its drive go at once, or who asks many of them would wait for one after the other.
func (l *loop) stuck(r *replica) bool {
	applied := r.applied.Load()
	if applied >= r.hard.commit || applied != r.reached.applied {
		r.reached = reached{applied, l.tick}
		if applied == r.st.last() && l.hangs() {
			_ = l.appendNothing(r) // nobody writes: this shows whether the others get further
		}
		return false
	}
	return l.hangs() || l.tick-r.reached.since >= stuckTicks
}

// hangs reports whether the log has owed an answer for long.
func (l *loop) hangs() bool {
	return len(l.inflight) > 0 && l.tick-l.inflight[0].since >= stuckTicks
}

// appendNothing proposes an empty entry, which carries the commit index to all; raft refuses it while it hands over.
func (l *loop) appendNothing(r *replica) error {
	err := r.node.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: new(r.id), Entries: []*pb.Entry{{}}})
	l.touch(r)
	return err
}
