package replica

import (
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/node/drive/log"
)

// trimmer is the loop's state of cutting its log.
type trimmer struct {
	rewrote uint64 // batch with what was written forward; nothing is cut until it is durable
	cut     uint64 // segment below which the log was asked to be cut
	stuck   int    // looks in a row at which the KV held it up
	over    bool   // the log is too big to wait for members that catch up
}

const (
	// trimTicks is how often the log is looked at.
	trimTicks = 10
	// maxRewriteBytes is what is written forward at once to free old segments, but for the last replica. Of committed entries it is
	// at most a quarter of LogBytes: else the log would fill with what is written forward.
	maxRewriteBytes = 4 << 20
	// stuckLooks is how many looks the KV may hold up a log twice its size before its memtable
	// is pushed out.
	stuckLooks = 3
	// owedLogs is how many times LogBytes the log may grow to for members that catch up, where the drive says nothing else.
	owedLogs = 4
	// maxOwedEntries bounds what is kept for them, too, in entries of all replicas: each takes 40 bytes of memory. See logRoom.
	maxOwedEntries = 1 << 20
)

// maintain runs at every tick.
func (l *loop) maintain() {
	if l.tick%trimTicks != 1 { // the first tick is one of them
		return
	}
	beat.Poke(l.looks) // the janitor may still be busy with the last one
	l.sweepOrphans()
	l.noteFull()
	l.findSlow()
	l.yieldIfSlow()
	for _, r := range l.replicas {
		l.settleMembers(r)
		l.watchTransfers(r)
		l.chooseLeader(r, "")
		l.tellLeader(r)
	}
	if l.tick%lonelyTicks < trimTicks {
		l.askWhetherGone()
	}
}

// leaves reports whether a drive is to be emptied.
func (l *loop) leaves(d id.Drive) bool { return l.cfg.Leaves != nil && l.cfg.Leaves(d) }

// noteFull tells the host which of the groups led here have no quorum of drives with room.
func (l *loop) noteFull() {
	for _, r := range l.replicas {
		if r.leads() {
			roomy := majority(r.config.conf.Voters, func(raftID uint64) bool { return !l.isFull(r.config.members[raftID]) })
			l.host.groups[r.group].full.Store(!roomy)
		}
	}
}

// lonelyTicks is how often replicas that hear nothing ask whether they are still members.
const lonelyTicks = 100

// lookAround is the janitor's part: it may take a disk.
func (l *loop) lookAround() {
	l.full.Store(l.drive.Full != nil && l.drive.Full())
	flushed, segments := l.flushed(), l.log.Segments()
	var size int64
	for _, s := range segments {
		size += s.Bytes
	}
	l.in.call(func(l *loop) {
		l.trim.over = size > l.logRoom()
		l.compact(flushed)
		l.cutLog(segments)
	})
}

// logRoom is how large the log may grow for members that catch up, in bytes. A drive that is full has no more to give than any.
//
// Both bounds grow with the snapshots, so a replica of any size arrives if it is copied faster than its group is written to; a
// snapshot that stands still earns nothing. Its bytes count once per replica here, as the entries of one keep those of all others.
func (l *loop) logRoom() int64 {
	var entries int64
	for _, r := range l.replicas {
		entries += int64(len(r.st.refs))
	}
	rows, bytes := l.copiedSoFar()
	room := owedLogs * l.cfg.LogBytes
	if l.full.Load() || entries > maxOwedEntries+rows {
		return room
	}
	return max(room, l.drive.LogRoom) + bytes*int64(len(l.replicas))
}

// compact forgets entries that neither this drive nor, probably, a follower needs.
func (l *loop) compact(flushed map[*replica]uint64) {
	for r, index := range flushed {
		r.flushed = max(r.flushed, index)
	}
	for _, r := range l.replicas {
		if r.stateless && !r.refilling && l.trim.over { // else its log goes on from the state that it waits for
			r.flushed = r.stepped
		}
		if keep := l.cfg.KeepEntries; !r.installing && r.stepped > keep {
			r.st.compact(min(r.flushed, r.stepped-keep, l.owed(r)))
		}
	}
}

// owed is the index behind which a member still needs the log, if it was heard of lately or has a transfer. Without it a snapshot
// that travels for longer than KeepEntries last would be too old on arrival, and so would the next. The bound is
// the size of the whole log, as one replica's entries keep those of all others.
func (l *loop) owed(r *replica) uint64 {
	behind := uint64(math.MaxUint64)
	if !r.leads() || l.trim.over {
		return behind
	}
	r.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		switch {
		case raftID == r.id || !l.active(r, raftID) && r.sending[raftID] == nil:
		case p.State == tracker.StateReplicate:
			behind = min(behind, p.Match)
		default: // from the snapshot on, or where it is asked next what it has
			behind = min(behind, p.Next-1)
		}
	})
	return behind
}

// cutLog removes old segments. A replica that was idle has its hard state and its few entries in
// them: these are written again at the end of the log first.
func (l *loop) cutLog(segments []log.SegmentInfo) {
	if l.gapPinsLog() || l.trim.rewrote > l.durable {
		return
	}
	var total int64
	for _, s := range segments {
		if s.Sealed {
			total += s.Bytes
		}
	}
	room := l.sealedRoom()
	var cut uint64 // the first segment to stay
	for _, s := range segments {
		if !s.Sealed || total <= room {
			cut = s.ID
			break
		}
		total -= s.Bytes
	}
	if cut == 0 || cut <= l.trim.cut {
		return
	}
	for _, r := range l.replicas {
		if r.installing && r.st.oldest().Segment < cut { // its log is begun anew when its snapshot is in place
			return
		}
	}
	pinned, size := l.pinned(cut)
	if len(pinned) == 0 && (len(l.dead) == 0 || l.deadPos >= cut) {
		l.trim.cut, l.trim.stuck = cut, 0
		if !trySend(l.cuts, cut) {
			l.trim.cut = 0 // the janitor is busy: again next time
		}
		return
	}
	if size > min(maxRewriteBytes, l.cfg.LogBytes/4) {
		if slices.ContainsFunc(pinned, func(r *replica) bool { return !r.stateless && r.flushed < min(r.stepped, l.owed(r)) }) {
			l.heldUp()
		}
		return
	}
	l.rewrite(pinned)
}

// sealedRoom is what sealed segments may hold before old ones are cut off, in bytes. It is several times the tails: or the log would fill
// with these, written forward over and over.
func (l *loop) sealedRoom() int64 {
	var tails int64
	for _, r := range l.replicas {
		tails += r.tail()
	}
	return max(l.cfg.LogBytes, 4*tails)
}

// tail is the bytes of entries that are not committed, as far as is known. In a group without a majority they stay: nothing but
// writing them forward frees their segments.
func (r *replica) tail() int64 { return r.st.bytesBehind(r.hard.commit) }

// pinned are the replicas that need something before segment cut, and the bytes of their committed entries,
// after everything flushed was forgotten.
func (l *loop) pinned(cut uint64) ([]*replica, int64) {
	var out []*replica
	var size int64
	for _, r := range l.replicas {
		if r.st.oldest().Segment >= cut {
			continue
		}
		if r.st.last() > 0 { // the last entry stays: should the tables be lost, it tells where the log ends
			r.st.compact(min(r.flushed, r.stepped, l.owed(r), r.st.last()-1))
		}
		if r.st.oldest().Segment < cut {
			out = append(out, r)
			size += r.st.bytesBehind(0) - r.tail()
		}
	}
	return out, size
}

// heldUp: the KV has not flushed for long what the log still holds. That takes many commands of
// little effect. The memtable is pushed out.
func (l *loop) heldUp() {
	l.trim.stuck++
	if l.trim.stuck < stuckLooks {
		return
	}
	l.trim.stuck = 0
	l.flush(func(err error) {
		if err != nil {
			l.cfg.Logger.Warn("memtable not pushed out", "drive", l.drive.ID, "error", err)
		}
	})
}

// flush has the KV write all that was committed to its tables, in the background.
func (l *loop) flush(done func(error)) {
	go func() {
		if l.enter() {
			defer l.leave()
			done(l.drive.KV.Flush(l.life, newest(l.drive.KV)))
		}
	}()
}

// rewrite puts the state of replicas, and which ones are dead, at the end of the log. Of many entries it writes some now, and those of
// the next replica when these are durable.
func (l *loop) rewrite(pinned []*replica) {
	written := int64(0)
	for _, r := range pinned {
		if written > maxRewriteBytes {
			break
		}
		written += r.st.bytesBehind(0)
		entries, err := r.st.Entries(r.st.base.index+1, r.st.last()+1, math.MaxUint64)
		if err != nil {
			l.cfg.Logger.Warn("log not rewritten", "drive", l.drive.ID, "group", r.group, "error", err)
			return
		}
		l.writeAll(r, &section{
			flags: hasBase | hasConfig | hasHard, group: r.group, raftID: r.id, hard: r.hard,
			base: r.st.base, config: r.baseConfig,
		}, entries)
		l.trim.rewrote = r.lastSeq
		if l.current().record.size >= maxRecordBytes {
			l.submit()
		}
	}
	b := l.current()
	for group, d := range l.dead {
		d.write(&b.record, group)
	}
	b.dead = true
	l.trim.rewrote = b.seq
}
