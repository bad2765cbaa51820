package drive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"holdfast/internal/kind"
	"holdfast/internal/quantity"
	"holdfast/internal/vfs"
	"holdfast/internal/wait"
	"holdfast/node"
	"holdfast/node/drive/blob"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
	"holdfast/node/drive/shard"
	"holdfast/node/sketch"
)

const (
	// resumeOverlap is the number of segments that a resumed replay reads again, to refill the index's
	// window of recent deletions.
	resumeOverlap = 2
	// defaultCheckpointBytes is the amount of the shard log that is replayed between checkpoints. A
	// hard disk reads it in about half a minute.
	defaultCheckpointBytes = 4 << 30
)

// openShards opens the index and replays the shard log into it. Blobs that are missing from the
// index are either recovered immediately or scheduled for cleanup.
func (d *Drive) openShards(ctx context.Context) error {
	d.loadReadErrors()
	d.unread.demand = make(chan struct{}, 1)
	replaying := true
	var err error
	d.index, err = index.Open(index.Config{
		DB:          d.db,
		FreeBlob:    func(e *index.Entry) error { return d.freeBlob(e, replaying) },
		OnApplied:   d.gc.recordApplied,
		OnGarbage:   d.gc.wake,
		OnStaleCopy: d.deleteStaleCopy,
		OnFailure:   d.Fail,
		Logger:      d.log,
	})
	if err != nil {
		return err
	}
	d.blobs, err = blob.Open(blob.Config{
		FS: d.cfg.FS, Dir: d.path(blobsName), Next: d.index.NextBlob(), Rotational: d.cfg.Rotational, Logger: d.log,
	})
	if err != nil {
		return err
	}
	searched, err := d.loadLossMarker()
	if err != nil {
		return err
	}
	cfg := d.logConfig(shardsName)
	rebuild, resumed := d.index.ReplayStatus()
	if resumed {
		cfg.Overlap, d.fresh = resumeOverlap, d.fresh || rebuild
	}
	if rebuild && !d.clean { // the new index may lack shards that an earlier scrub did not miss
		searched = log.Pos{}
	}
	cfg.AllowGaps, cfg.SegmentBytes = true, cmp.Or(cfg.SegmentBytes, d.space.segmentBytes())
	cfg.Preallocate = d.cfg.Rotational // zeros would take half of the disk's bandwidth
	cfg.Salvage = func(from, to log.Pos, cause error) error { return d.skipDamagedRange(from, to, cause, searched) }
	cfg.OnProgress = func(done, total int64) error {
		if d.cfg.OnProgress != nil {
			d.cfg.OnProgress(done, total)
		}
		if err := ctx.Err(); err != nil {
			return kind.Wrap(kind.Canceled, err, "replay interrupted")
		}
		return nil
	}
	if err := d.loadUnreadRanges(); err != nil {
		return err
	}
	d.gc.flushTracker.pos = d.index.Applied() // everything in a newly opened database is already in tables
	d.shard, err = log.Open(cfg, d.index.Applied(), d.replay)
	if err != nil {
		return fmt.Errorf("drive: open shard log: %w", err)
	}
	if err := d.index.Start(); err != nil {
		return err
	}
	replaying = false
	if err := d.loadUnreadRanges(); err != nil {
		return err
	}
	d.dropMissingSegments()
	d.updateCollectable()
	d.space.collector.Store(&d.gc)
	d.space.invalidate()
	d.blobs.SkipTo(d.index.NextBlob())
	if d.clean && !d.fresh && !d.deferred.sweepPending.Load() {
		return nil
	}
	if err := d.blobs.SkipUsedNumbers(); err != nil {
		return err
	}
	if d.fresh || d.shardLogCorrupt.Load() { // the log may have lost the records of shards stored in blob files
		if err := d.reconcileBlobs(ctx, d.blobs.Next(), 0); !errors.Is(err, errUnreadableBlobs) {
			return err
		}
	}
	d.deferred.orphanLimit = d.blobs.Next()
	return nil
}

// skipDamagedRange handles a corrupt or unreadable range that the replay has found. An earlier scrub
// has covered the ranges up to scrubbedUpTo.
func (d *Drive) skipDamagedRange(from, to log.Pos, cause error, scrubbedUpTo log.Pos) error {
	isNew, message := d.fresh || scrubbedUpTo.Less(to), "the shard log is corrupt"
	if errors.Is(cause, vfs.ErrUnreadable) {
		if !d.isBadSector(cause) {
			return cause
		}
		message = "a part of the shard log is unreadable"
		if r := (index.UnreadRange{From: from, End: to.Offset}); d.index.Applied().Less(to) && !slices.Contains(d.unread.all(), r) {
			if err := d.index.AddUnreadRange(r); err != nil {
				return err
			}
			isNew = true
		}
	}
	if d.corruptEnd = to; isNew {
		d.recordShardLoss()
		d.log.Error(message+"; affected shards will be rebuilt from other drives", "from", from.String(), "to", to.String(), "error", cause)
	}
	return d.Failed()
}

// freeBlob removes the blob file of a deleted or replaced shard. If a bad sector prevents that, the
// file is left to the sweep after the next start.
func (d *Drive) freeBlob(e *index.Entry, replaying bool) (err error) {
	if replaying { // if an earlier replay could not read this record, the number may have been reused
		var spec node.Spec
		if spec, err = d.blobs.ReadHeader(e.Blob); err == nil && spec.Shard != e.Shard {
			return nil
		}
	}
	if !errors.Is(err, vfs.ErrUnreadable) {
		err = d.blobs.Remove(e.Blob)
	}
	if IsDeviceError(err) && d.probeDisk() == nil {
		d.log.Warn("cannot remove a data file; will retry at the next start", "error", err)
		d.deferred.sweepPending.Store(true)
		return nil
	}
	return err
}

// deleteStaleCopy asynchronously deletes a shard again, because garbage collection copied it after
// it had been deleted. Without a second deletion record, the copy could outlive the first one.
func (d *Drive) deleteStaleCopy(deletion index.Deletion) {
	list := []index.Deletion{deletion}
	payload := encodeDeletions(list)
	d.shard.Append(kindDelete, [][]byte{payload}, func(p log.Pos, err error) {
		if err == nil {
			d.index.Submit(index.Op{Kind: index.Delete, Pos: p, Bytes: log.RecordSize(len(payload)), Deleted: list})
		}
	})
}

// dropMissingSegments drops the statistics of segments that no longer exist. Such segments were
// either removed just before a crash or lost. If they held live shards, the loss is recorded.
func (d *Drive) dropMissingSegments() {
	lost := d.index.PruneSegmentStats(func(id uint64) bool {
		s, ok := d.shard.SegmentFrom(id)
		return ok && s.ID == id
	})
	if len(lost) > 0 {
		d.recordShardLoss()
		d.log.Error("shard log files are missing; affected shards will be rebuilt from other drives", "segments", lost, "hint", missingLogsCause)
	}
}

// replay applies one shard log record to the index.
func (d *Drive) replay(pos log.Pos, recordKind uint8, payload []byte) error {
	op, err := decodeRecord(pos, recordKind, payload)
	if errors.Is(err, shard.ErrCorrupt) { // the log checksums matched, so the record was already corrupt when written
		d.recordShardLoss()
		d.log.Error("skipping invalid record in the shard log", "at", pos.String(), "error", err)
		return nil
	}
	if err != nil {
		return err
	}
	op.Deleted = d.withoutIgnored(op.Deleted, pos)
	if err := d.index.Replay(op); err != nil {
		return err
	}
	if d.replayedBytes += op.Bytes; d.replayedBytes < d.cfg.checkpointBytes {
		return nil
	}
	d.replayedBytes = 0
	return d.index.Checkpoint()
}

// ReadBlock implements node.Drive.
func (d *Drive) ReadBlock(ctx context.Context, want node.Spec, n, off int, dst []byte) (sum uint64, err error) {
	if err := d.beginOp(); err != nil {
		return 0, err
	}
	defer d.endOp()
	if n < 0 || n >= want.Blocks() || off < 0 || off+len(dst) > want.BlockSize(n) {
		return 0, fmt.Errorf("drive: invalid byte range %d-%d for block %d of shard %s", off, off+len(dst), n, want.Shard)
	}
	d.gc.gate.noteCall(ctx)
	defer d.background.begin(ctx).end()
	err = d.withEntry(ctx, want.Shard, func(e index.Entry) (err error) {
		d.readAhead(ctx, e, n)
		switch {
		case e.Spec != want:
			return fmt.Errorf("%w: %s is stored with a different geometry", shard.ErrCorrupt, want.Shard)
		case e.Blob != 0:
			sum, err = d.blobs.ReadBlock(e.Blob, want, n, off, dst)
		default:
			sum, err = d.readBlockFromLog(e, n, off, dst)
		}
		return err
	})
	return sum, err
}

// maxReadAttempts is the maximum number of attempts to read a shard that keeps being replaced or
// moved during the read.
const maxReadAttempts = 4

// withEntry looks up a shard and passes its index entry to the read callback. It retries if the
// shard was moved during the read.
func (d *Drive) withEntry(ctx context.Context, s node.Shard, read func(index.Entry) error) error {
	var last index.Entry
	for range maxReadAttempts {
		if err := ctx.Err(); err != nil {
			return kind.Wrap(kind.Canceled, err, "drive: read %s", s)
		}
		e, ok, err := d.index.Get(s)
		if err != nil {
			return d.indexError(err)
		}
		if !ok {
			wait.Signal(d.unread.demand)
			return kind.New(kind.NotFound, "drive %s: shard %s not found", d.ID(), s)
		}
		err = read(e)
		if d.isBadSector(err) { // the shard stays in place until a rebuilt shard replaces it
			return kind.Wrap(kind.Corrupt, err, "drive %s: shard %s is unreadable", d.ID(), s)
		}
		if !errors.Is(err, log.ErrNoSegment) && !errors.Is(err, blob.ErrNotFound) && !errors.Is(err, shard.ErrCorrupt) {
			return d.classifyError(err)
		}
		if e == last { // the shard has not moved, so its data is lost
			wait.Signal(d.unread.demand)
			if kind.Of(d.classifyError(err)) == kind.Corrupt {
				return d.classifyError(err)
			}
			return kind.Wrap(kind.Corrupt, err, "drive %s: the data of shard %s is missing", d.ID(), s)
		}
		last = e
	}
	return kind.New(kind.Unavailable, "drive %s: shard %s was moved repeatedly during the read", d.ID(), s)
}

// Stat implements node.Drive.
func (d *Drive) Stat(_ context.Context, s node.Shard) (node.Spec, error) {
	if err := d.beginOp(); err != nil {
		return node.Spec{}, err
	}
	defer d.endOp()
	e, ok, err := d.index.Get(s)
	if err != nil {
		return node.Spec{}, d.indexError(err)
	}
	if !ok {
		wait.Signal(d.unread.demand)
		return node.Spec{}, kind.New(kind.NotFound, "drive %s: shard %s not found", d.ID(), s)
	}
	return e.Spec, nil
}

// Verify implements node.Drive.
func (d *Drive) Verify(ctx context.Context, s node.Shard, digest *sketch.Sketch) error {
	if err := d.beginOp(); err != nil {
		return err
	}
	defer d.endOp()
	return d.withEntry(ctx, s, func(e index.Entry) error {
		digest.Reset()
		return d.background.run(ctx, func(pace vfs.Pacer) error {
			if err := d.shard.CheckSegmentExists(e.Location.Segment); err != nil {
				return err
			}
			if err := d.verifyRecord(e, digest); err != nil || e.Blob == 0 {
				return err
			}
			return d.blobs.Verify(e.Blob, e.Spec, digest, pace)
		})
	})
}

// maxDeletions is the maximum number of shards in one deletion record.
const maxDeletions = 1024

// Delete implements node.Drive.
func (d *Drive) Delete(ctx context.Context, shards []node.Shard) error {
	if d.cfg.KeepShards != nil && d.cfg.KeepShards(d.ID()) {
		return kind.New(kind.Conflict, "drive: %s keeps its shards until its quarantined metadata is erased", d.cfg.Path)
	}
	if d.isHeld() {
		return kind.New(kind.Conflict, "drive: %s keeps its shards until the backup has ended", d.cfg.Path)
	}
	if err := d.beginOp(); err != nil {
		return err
	}
	defer d.endOp()
	if err := d.index.WaitForCapacity(ctx); err != nil {
		return d.classifyError(err)
	}
	if err := d.pendingCommits.wait(ctx, shards); err != nil {
		return err
	}
	var existing []node.Shard
	for _, s := range shards {
		_, ok, err := d.index.Get(s)
		if err != nil {
			return d.indexError(err)
		}
		if ok {
			existing = append(existing, s)
		}
	}
	for len(existing) > 0 {
		n := min(len(existing), maxDeletions)
		if err := d.delete(ctx, existing[:n]); err != nil {
			return d.classifyError(err)
		}
		existing = existing[n:]
	}
	return nil
}

// delete writes a deletion record for the shards and waits until it is durable.
func (d *Drive) delete(ctx context.Context, shards []node.Shard) error {
	deletions := make([]index.Deletion, len(shards))
	for i, s := range shards {
		deletions[i].Shard = s
	}
	return d.append(ctx, kindDelete, [][]byte{encodeDeletions(deletions)}, func(op *index.Op) {
		op.Kind = index.Delete
		for i := range deletions {
			deletions[i].At = op.Pos
		}
		op.Deleted = deletions
	}, nil)
}

// append writes a record to the shard log, submits it to the index, and waits until it is durable.
// It calls fillOp on the log's goroutine to fill in the record's index operation. If releasePayload
// is not nil, it is called once the payload is no longer needed.
func (d *Drive) append(ctx context.Context, recordKind uint8, payload [][]byte, fillOp func(*index.Op), releasePayload func()) error {
	size := 0
	for _, p := range payload {
		size += len(p)
	}
	done := make(chan error, 1)
	d.shard.Append(recordKind, payload, func(p log.Pos, err error) {
		if err == nil {
			op := index.Op{Pos: p, Bytes: log.RecordSize(size)}
			fillOp(&op)
			d.index.Submit(op)
		}
		if releasePayload != nil {
			releasePayload()
		}
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done(): // the record may or may not become durable
		return kind.Wrap(kind.Timeout, ctx.Err(), "drive %s: timed out waiting for the shard log to sync", d.ID())
	}
}

// List implements node.Drive.
func (d *Drive) List(ctx context.Context, after node.Shard, limit int) ([]node.Spec, error) {
	if err := d.beginOp(); err != nil {
		return nil, err
	}
	defer d.endOp()
	entries, err := d.index.List(ctx, after, limit)
	if err != nil {
		if ctx.Err() != nil {
			return nil, kind.Wrap(kind.Canceled, err, "drive: list shards")
		}
		return nil, d.indexError(err)
	}
	specs := make([]node.Spec, len(entries))
	for i, e := range entries {
		specs[i] = e.Spec
	}
	return specs, nil
}

// Status implements node.Drive.
func (d *Drive) Status() node.Status {
	usage, reclaimable := d.space.usageWithReclaimable()
	s := node.Status{
		ID: d.ID(), Path: d.cfg.Path, TotalBytes: usage.Total, FreeBytes: usage.Free, FileSystem: cmp.Or(d.space.pool, usage.Device),
		Shards: d.index.ShardCount(), ReadOnly: d.space.readOnly(), ReserveBytes: d.space.reserve, Rotational: d.Rotational(),
		ReadErrors: d.readErrors.count(), ReclaimableBytes: reclaimable,
	}
	if s.ReadOnly {
		s.Reason = fmt.Sprintf("%s, %s are reserved; new shards will be accepted again at %s free", d.space.formatFree(), quantity.FormatBytes(d.space.reserve), quantity.FormatBytes(d.space.resumeThreshold()))
	}
	if err := d.ballast.LimitErr(); err != nil {
		s.ReadOnly, s.Reason = true, err.Error()
	}
	err := d.Failed()
	if err == nil {
		err = d.checkHung()
	}
	if err != nil {
		s.Out, s.Reason = true, err.Error()
	}
	return s
}
