package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/zeebo/xxh3"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// Standbys. A standby is a permanent learner. It keeps a copy of its group on a slow disk, from
// which the group can be recovered if all voters are lost (see promoteForcedStandby). No commit
// waits for a standby, so a drive collects the entries of all its standbys and writes them with one
// fdatasync per interval. If the leaders batched the entries instead, the drive would sync
// separately for each group.

const (
	// standbyWriteTicks is the interval at which a drive writes the entries of its standbys. The
	// entries are written sooner if they fill a record, or if a voter on the drive also writes.
	standbyWriteTicks = 10
	// maxCaughtUpLag is the largest lag at which a standby counts as caught up. It allows for a few
	// write intervals on a busy disk.
	maxCaughtUpLag = 10 * time.Second
	// unknownLag is the result of Host.StandbyLag while no standby has confirmed its position.
	unknownLag = 24 * time.Hour
	// maxLastChangeScan is the maximum number of entries that lastChangeTime scans for a command.
	maxLastChangeScan = 64
	// maxSharedEffectsBytes limits the effects that wait for one standby. It allows for about 3,500
	// overwrites. effectsOverhead approximates the memory of a result and of the bookkeeping.
	maxSharedEffectsBytes, effectsOverhead = 8 << 20, 1 << 10
)

// isStandby reports whether raftID is a standby.
func (c *groupConfig) isStandby(raftID uint64) bool {
	return slices.Contains(c.standbys, raftID) && !c.isVoter(raftID)
}

// transientLearners returns the learners that are not standbys. Each is the target of a move or
// promotion.
func (c *groupConfig) transientLearners() []uint64 {
	return slices.DeleteFunc(slices.Clone(c.conf.Learners), c.isStandby)
}

// markStandbys marks the learners that the changes add as standbys. c must not be shared yet.
func (c *groupConfig) markStandbys(changes []*pb.ConfChangeSingle) {
	for _, change := range changes {
		if raftID := change.GetNodeId(); c.isLearner(raftID) && !slices.Contains(c.standbys, raftID) {
			c.standbys = append(c.standbys, raftID)
		}
	}
}

// canDelayWrite reports whether r may wait for the next write interval before it writes entries.
// Membership changes and empty entries are not delayed, because the leader is waiting to learn
// which members have them.
func (r *replica) canDelayWrite(entries []*pb.Entry) bool {
	return r.config.isStandby(r.id) && len(entries) > 0 &&
		!slices.ContainsFunc(entries, func(e *pb.Entry) bool { return e.GetType() != pb.EntryNormal || len(e.GetData()) == 0 })
}

// submitBatchIfDue submits the current batch, unless it holds only entries of standbys and their
// write interval has not passed.
func (l *loop) submitBatchIfDue() {
	if b := l.batch; b != nil && (b.urgent || l.stopping || l.tick-b.startTick >= standbyWriteTicks) {
		l.submitBatch()
	}
}

// sharedEffects passes the writes of each command from the replica that ran it to the group's
// standbys on the same host. Running an overwrite or a deletion reads three records, each of which
// costs a seek on a hard disk, whereas replaying its writes reads nothing. The commandCache holds
// the writes too briefly for standbys, which apply entries seconds after the voters.
//
// Each applier has one sharedEffects. A standby that finds no effects runs the command itself.
type sharedEffects struct {
	mu         sync.Mutex
	recipients map[uint32][]*sharedEffects // by group: those of the other local drives with a standby
	received   map[uint32]*effectsQueue    // by group
}

// effectsQueue holds the effects that a standby has yet to apply, in the order of the log.
type effectsQueue struct {
	items []queuedEffects
	bytes int
}

type queuedEffects struct {
	at       entryID
	checksum uint64 // of the command, as a safeguard against replaying the effects of another one
	bytes    int
	effects  *commandEffects
}

// selectRecipients selects the other local drives that hold a standby of r's group, or a voter on a
// fallback drive. It must be called on l, the loop of r.
func (s *sharedEffects) selectRecipients(l *loop, r *replica) {
	var found []*sharedEffects
	for raftID, drive := range r.config.members {
		if other := l.host.driveLoop(drive); other != nil && other != l && (r.config.isStandby(raftID) || l.isFallback(drive)) {
			found = append(found, &other.apply.shared)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recipients == nil {
		s.recipients = map[uint32][]*sharedEffects{}
	}
	s.recipients[r.group] = found
}

// publish passes the effects of an applied command to the recipients. data is the encoded command.
func (s *sharedEffects) publish(c *cachedCommand, data []byte) {
	s.mu.Lock()
	recipients := s.recipients[c.group]
	s.mu.Unlock()
	effects := c.effects.Load()
	if len(recipients) == 0 || effects == nil {
		return
	}
	item := queuedEffects{at: c.at, checksum: xxh3.Hash(data), bytes: effectsOverhead, effects: effects}
	for _, w := range effects.writes {
		item.bytes += len(w.key) + len(w.value)
	}
	for _, recipient := range recipients {
		recipient.receive(c.group, item)
	}
}

// receive queues item, unless the queue is full or already has that entry or a later one.
func (s *sharedEffects) receive(group uint32, item queuedEffects) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.received[group]
	if q == nil {
		if s.received == nil {
			s.received = map[uint32]*effectsQueue{}
		}
		q = &effectsQueue{}
		s.received[group] = q
	}
	if n := len(q.items); q.bytes+item.bytes <= maxSharedEffectsBytes && (n == 0 || q.items[n-1].at.index < item.at.index) {
		q.items, q.bytes = append(q.items, item), q.bytes+item.bytes
	}
}

// load sets the effects of c if they have been received, and discards those of earlier entries.
// data is the encoded command.
func (s *sharedEffects) load(c *cachedCommand, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for q := s.received[c.group]; q != nil && len(q.items) > 0 && q.items[0].at.index <= c.at.index; {
		item := q.items[0]
		q.items[0] = queuedEffects{}
		q.items, q.bytes = q.items[1:], q.bytes-item.bytes
		if item.at == c.at && item.checksum == xxh3.Hash(data) {
			c.effects.CompareAndSwap(nil, item.effects)
		}
	}
}

// discard releases the state of a group whose replica is being removed from the drive.
func (s *sharedEffects) discard(group uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.recipients, group)
	delete(s.received, group)
}

// standbyProgress is the leader's record of how far one standby is behind.
type standbyProgress struct {
	// index is the commit index that was sampled at tick. Once the standby has stored that index,
	// it has every entry that was committed up to tick.
	index, tick uint64
	// syncedTick is the latest tick up to which the standby is known to have all committed entries,
	// or 0 if there is no such tick.
	syncedTick uint64
}

// trackStandbys is called on every tick, and selects the recipients of r's effects. If r is the
// leader, it updates the lag of the standbys. If r is a standby, it clears the known leader after a
// timeout, because Raft does so only for members that can campaign.
func (l *loop) trackStandbys(r *replica) {
	if l.tick%standbyWriteTicks == 0 {
		l.apply.shared.selectRecipients(l, r)
	}
	if r.config.isStandby(r.id) && r.lead != raft.None && !l.hasActiveLeader(r) {
		_ = r.node.ForgetLeader() // fails only with lease-based reads
	}
	if !r.isLeader() || len(r.config.standbys)+len(r.standbys) == 0 {
		return
	}
	next, least := make(map[uint64]standbyProgress, len(r.config.standbys)), unknownLag
	// A new leader's commit index can be stale, but its first entry follows all earlier commits.
	commit := max(r.hard.commit, r.firstIndex)
	r.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		if !r.config.isStandby(raftID) {
			return
		}
		s, known := r.standbys[raftID]
		switch {
		case r.votesOnBehalfOf(raftID): // its acknowledgments are the leader's own
		case p.Match >= commit:
			s = standbyProgress{commit, l.tick, l.tick}
		case !known:
			s = standbyProgress{commit, l.tick, 0}
		case p.Match >= s.index:
			s = standbyProgress{commit, l.tick, s.tick}
		}
		if next[raftID] = s; s.syncedTick != 0 {
			least = min(least, l.timeSince(s.syncedTick))
		}
	})
	if r.standbys = next; len(next) == 0 {
		least = 0
	}
	l.host.groups[r.group].standbyLag.Store(int64(least))
}

func (l *loop) timeSince(tick uint64) time.Duration { return time.Duration(l.tick-tick) * tickInterval }

// standbyLag returns the value of MemberStatus.Lag for a standby of the group that r leads.
func (l *loop) standbyLag(r *replica, raftID uint64) time.Duration {
	s, known := r.standbys[raftID]
	switch {
	case !known:
		return 0
	case s.syncedTick == 0:
		return l.timeSince(s.tick)
	}
	return l.timeSince(s.syncedTick)
}

// StandbyLag returns the lag of the most up-to-date standby of a locally led group. That standby
// has stored every committed command older than the lag. The result is 0 if there are no standbys.
func (h *Host) StandbyLag(group uint32) time.Duration {
	lead := h.localLeader(group)
	if lead == nil || len(lead.config.standbys) == 0 {
		return 0
	}
	return time.Duration(h.groups[group].standbyLag.Load())
}

// isFallback reports whether d is a data drive in a cluster that has metadata drives. Voters on
// such a drive avoid leadership and are the last choice for a quorum.
func (l *loop) isFallback(d id.Drive) bool { return l.cfg.IsFallback != nil && l.cfg.IsFallback(d) }

// promoteForcedStandby takes the next step in making a standby a voter after ForceQuorum. Raft does
// not let a learner campaign, so the standby acts on behalf of the lost leader: it appends entries
// to its own log and commits them. The first entry commits the existing log, and the last one
// promotes the standby. The other members later receive these entries like any others.
func (l *loop) promoteForcedStandby(r *replica) {
	if len(r.lostMembers) == 0 || !r.config.isStandby(r.id) || !slices.ContainsFunc(r.config.voters(), r.votesOnBehalfOf) {
		return
	}
	l.processAllReady(r)
	// Wait until r.config reflects all committed entries.
	if r.lead != raft.None || r.installing || r.raftApplied < r.hard.commit || !r.config.isStandby(r.id) {
		return
	}
	last := r.st.lastID()
	entry := &pb.Entry{Index: new(last.index + 1), Term: new(r.hard.term)}
	if r.hard.commit == last.index {
		change := &pb.ConfChangeV2{} // leaves a joint configuration
		if !r.config.isJoint() {
			change.Changes = singleChange(pb.ConfChangeAddNode, r.id)
		}
		data, err := proto.Marshal(change)
		if err != nil {
			l.cfg.Logger.Error("cannot promote a standby replica", "group", r.group, "drive", l.drive.ID, "error", err)
			return
		}
		entry.Type, entry.Data = pb.EntryConfChangeV2.Enum(), data
	}
	_ = r.node.Step(&pb.Message{
		Type: pb.MsgApp.Enum(), From: new(r.id), To: new(r.id), Term: entry.Term,
		Index: new(last.index), LogTerm: new(last.term), Entries: []*pb.Entry{entry}, Commit: entry.Index,
	})
	_ = r.node.ForgetLeader()
	r.campaignAt = l.tick + 1
	l.markDirty(r)
}

// lastChangeTime returns the timestamp of the last command in r's log, or the zero time if none of
// the most recent entries is a command.
func (r *replica) lastChangeTime() time.Time {
	last := r.st.lastIndex()
	for index := last; index > r.st.base.index && last-index < maxLastChangeScan; index-- {
		entries, err := r.st.Entries(index, index+1, maxMessageBytes)
		if err != nil {
			break
		}
		var cmd metapb.Command
		if e := entries[0]; e.GetType() == pb.EntryNormal && proto.Unmarshal(e.GetData(), &cmd) == nil && cmd.NowMs > 0 {
			return time.UnixMilli(cmd.NowMs).UTC()
		}
	}
	return time.Time{}
}
