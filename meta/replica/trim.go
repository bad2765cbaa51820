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

// truncationState is the loop's state for truncating its log.
type trimmer struct {
	rewrote uint64 // last batch with rewritten state; the log is not truncated until it is durable
	cut     uint64 // segment before which truncation was last requested
	stuck   int    // number of consecutive checks at which unflushed KV data blocked truncation
	over    bool   // whether the log is too large to retain entries for members that are catching up
}

const (
	// maintenanceTicks is the interval of periodic maintenance, including log truncation.
	trimTicks = 10
	// maxRewriteBytes is the maximum amount of data rewritten in one pass to free old segments, not
	// counting the last replica. Committed entries are also limited to a quarter of LogBytes, so
	// that rewrites do not fill the log.
	maxRewriteBytes = 4 << 20
	// maxBlockedChecks is the number of checks for which unflushed KV data may block truncation
	// before a flush is forced.
	stuckLooks = 3
	// catchUpLogFactor is the default log size limit while members catch up, as a multiple of
	// LogBytes.
	owedLogs = 4
	// maxCatchUpEntries limits the entries that all replicas on a drive retain for members that are
	// catching up. Each entry uses 40 bytes of memory. See logSizeLimit.
	maxOwedEntries = 1 << 20
)

// runMaintenance is called on every tick, and runs the periodic tasks every maintenanceTicks.
func (l *loop) maintain() {
	if l.tick%trimTicks != 1 { // offset by 1, so that the tasks also run on the first tick
		return
	}
	beat.Poke(l.looks) // does not block if the janitor is still busy with the previous check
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

// isDraining reports whether a drive is being drained.
func (l *loop) leaves(d id.Drive) bool { return l.cfg.Leaves != nil && l.cfg.Leaves(d) }

// updateFullGroups records, for each group that this drive leads, whether it lacks a quorum of
// drives with free space.
func (l *loop) noteFull() {
	for _, r := range l.replicas {
		if r.leads() {
			roomy := majority(r.config.conf.Voters, func(raftID uint64) bool { return !l.isFull(r.config.members[raftID]) })
			l.host.groups[r.group].full.Store(!roomy)
		}
	}
}

// isolationCheckTicks is how often isolated replicas check whether they are still members.
const lonelyTicks = 100

// checkStorage reads the drive's free space, flush progress and log size, and then schedules
// compaction and truncation on the loop. It runs on the janitor because it may block on disk I/O.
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

// logSizeLimit returns the size in bytes to which the log may grow for members that are catching
// up. A full drive gets only the default limit.
//
// The size and entry limits both grow as snapshot data is copied. A replica of any size can
// therefore be transferred if it is copied faster than its group is written to, while a stalled
// snapshot does not raise the limits. Snapshot bytes are counted once per replica on the drive,
// because retaining one replica's entries retains those of all others.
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

// compactReplicas discards entries that this drive no longer needs and that followers are unlikely
// to need.
func (l *loop) compact(flushed map[*replica]uint64) {
	for r, index := range flushed {
		r.flushed = max(r.flushed, index)
	}
	for _, r := range l.replicas {
		// below the limit, keep the log so that it continues from the expected snapshot
		if r.stateless && !r.refilling && l.trim.over {
			r.flushed = r.stepped
		}
		if keep := l.cfg.KeepEntries; !r.installing && r.stepped > keep {
			r.st.compact(min(r.flushed, r.stepped-keep, l.owed(r)))
		}
	}
}

// retentionIndex returns the index after which entries must be retained for members that are active
// or have a transfer in progress. Without this, any snapshot during which more than KeepEntries
// entries are written would be outdated on arrival. Retention is limited by the size of the whole
// log, because all replicas on the drive share it.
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
		default: // retain from the snapshot index or the next probe position
			behind = min(behind, p.Next-1)
		}
	})
	return behind
}

// truncateLog removes old segments. If an idle replica still has its hard state or a few entries in
// them, these are first rewritten at the end of the log.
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
	var cut uint64 // the first segment to keep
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
		if r.installing && r.st.oldest().Segment < cut { // the replica's log restarts once the snapshot is installed
			return
		}
	}
	pinned, size := l.pinned(cut)
	if len(pinned) == 0 && (len(l.dead) == 0 || l.deadPos >= cut) {
		l.trim.cut, l.trim.stuck = cut, 0
		if !trySend(l.cuts, cut) {
			l.trim.cut = 0 // the janitor is busy, so retry at the next check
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

// sealedSizeLimit returns the total size of sealed segments above which old ones are removed. It is
// at least four times the size of the uncommitted entries, so that those are not rewritten over and
// over.
func (l *loop) sealedRoom() int64 {
	var tails int64
	for _, r := range l.replicas {
		tails += r.tail()
	}
	return max(l.cfg.LogBytes, 4*tails)
}

// uncommittedBytes returns the size of the entries that are not known to be committed. A group
// without a quorum retains them indefinitely, so only a rewrite can free their segments.
func (r *replica) tail() int64 { return r.st.bytesBehind(r.hard.commit) }

// pinningReplicas compacts flushed entries, and then returns the replicas that still need a segment
// before cut and the total size of their committed entries.
func (l *loop) pinned(cut uint64) ([]*replica, int64) {
	var out []*replica
	var size int64
	for _, r := range l.replicas {
		if r.st.oldest().Segment >= cut {
			continue
		}
		if r.st.last() > 0 { // keep the last entry, which marks the end of the log if the KV tables are lost
			r.st.compact(min(r.flushed, r.stepped, l.owed(r), r.st.last()-1))
		}
		if r.st.oldest().Segment < cut {
			out = append(out, r)
			size += r.st.bytesBehind(0) - r.tail()
		}
	}
	return out, size
}

// onTruncationBlocked forces a KV flush if unflushed data has blocked log truncation repeatedly.
// This happens when many commands write too little to fill a memtable.
func (l *loop) heldUp() {
	l.trim.stuck++
	if l.trim.stuck < stuckLooks {
		return
	}
	l.trim.stuck = 0
	l.flush(func(err error) {
		if err != nil {
			l.cfg.Logger.Warn("failed to flush memtable", "drive", l.drive.ID, "error", err)
		}
	})
}

// flushKV flushes all committed transactions to the KV's tables in the background, and calls done
// with the result.
func (l *loop) flush(done func(error)) {
	go func() {
		if l.enter() {
			defer l.leave()
			done(l.drive.KV.Flush(l.life, newest(l.drive.KV)))
		}
	}()
}

// rewriteReplicas copies the Raft state of the pinned replicas, and all tombstones, to the end of
// the log. It stops after maxRewriteBytes, and a later pass handles the remaining replicas once
// these writes are durable.
func (l *loop) rewrite(pinned []*replica) {
	written := int64(0)
	for _, r := range pinned {
		if written > maxRewriteBytes {
			break
		}
		written += r.st.bytesBehind(0)
		entries, err := r.st.Entries(r.st.base.index+1, r.st.last()+1, math.MaxUint64)
		if err != nil {
			l.cfg.Logger.Warn("failed to rewrite raft log", "drive", l.drive.ID, "group", r.group, "error", err)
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
