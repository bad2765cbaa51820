package drive

import (
	"cmp"
	"context"
	"math"
	"slices"

	"holdfast/internal/buffer"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/drive/index"
)

const (
	// maxPrefetchBytes is the maximum number of bytes that one call to Prefetch reads. It limits
	// how long the call occupies the disk and how much other data it evicts from the page cache.
	maxPrefetchBytes = 64 << 20
	// maxPrefetchRun is the maximum size of one read from the shard log.
	maxPrefetchRun = 1 << 20
	// maxPrefetchGap is the largest gap between two log records that is read rather than skipped.
	// The kernel reads whole pages, so such a gap costs at most one more page.
	maxPrefetchGap = 4096
)

// Prefetch implements node.Drive. Calls are serialized, because concurrent calls would cause extra
// disk seeks.
func (d *Drive) Prefetch(ctx context.Context, shards []node.Shard) error {
	select {
	case d.prefetchTurn <- struct{}{}:
		defer func() { <-d.prefetchTurn }()
	case <-ctx.Done():
		return kind.Wrap(kind.Canceled, ctx.Err(), "drive: prefetch")
	}
	entries, err := d.entriesByPosition(shards)
	for err == nil && len(entries) > 0 {
		if ctx.Err() != nil {
			return kind.Wrap(kind.Canceled, ctx.Err(), "drive: prefetch")
		}
		region := leadingRun(entries, maxPrefetchRun+d.background.lookahead(), math.MaxInt64)
		err = d.background.run(ctx, func(pace vfs.Pacer) error { return d.prefetchRegion(region, pace) })
		entries = entries[len(region):]
	}
	return err
}

// entriesByPosition returns the index entries of the shards that exist, up to maxPrefetchBytes.
// Shards in the log come first, in log order. Blob files follow in the order of their creation.
func (d *Drive) entriesByPosition(shards []node.Shard) ([]index.Entry, error) {
	if err := d.beginOp(); err != nil {
		return nil, err
	}
	defer d.endOp()
	var entries []index.Entry
	var total uint64
	for _, s := range shards {
		e, ok, err := d.index.Get(s)
		if err != nil {
			return nil, d.indexError(err)
		}
		if ok && total+e.Length <= maxPrefetchBytes {
			entries, total = append(entries, e), total+e.Length
		}
	}
	slices.SortFunc(entries, func(a, b index.Entry) int {
		return cmp.Or(cmp.Compare(a.Blob, b.Blob), cmp.Compare(a.Location.Segment, b.Location.Segment), cmp.Compare(a.Location.Offset, b.Location.Offset))
	})
	return entries, nil
}

// leadingRun returns the leading entries that are in one segment and span at most maxBytes, with
// gaps of at most maxGap. A blob file forms a run by itself. The result is never empty.
func leadingRun(entries []index.Entry, maxBytes, maxGap int64) []index.Entry {
	first, n := entries[0].Location, 1
	for ; n < len(entries); n++ {
		e := entries[n]
		if e.Blob != 0 || e.Location.Segment != first.Segment || e.Location.Offset-recordEnd(entries[n-1]) > maxGap || recordEnd(e)-first.Offset > maxBytes {
			break
		}
	}
	return entries[:n]
}

func recordEnd(e index.Entry) int64 { return e.Location.Offset + int64(e.Bytes) }

// prefetchRegion reads one blob file, or the given records from one region of the log. It ignores
// read errors, because they are reported when the shards are read later.
func (d *Drive) prefetchRegion(region []index.Entry, pace vfs.Pacer) error {
	if err := d.beginOp(); err != nil {
		return err
	}
	defer d.endOp()
	if e := region[0]; e.Blob != 0 {
		_ = d.blobs.Verify(e.Blob, e.Spec, nil, pace)
		return nil
	}
	// Start the read-ahead for all runs first, so that the disk reads the region in one pass.
	var runs [][]index.Entry
	for len(region) > 0 {
		run := leadingRun(region, maxPrefetchRun, maxPrefetchGap)
		d.shard.ReadAhead(run[0].Location, 0, int64(runPayloadSize(run)))
		runs, region = append(runs, run), region[len(run):]
	}
	for _, run := range runs {
		b := buffer.Get(runPayloadSize(run))
		_ = d.shard.ReadPart(run[0].Location, 0, *b)
		buffer.Put(b)
	}
	return nil
}

// runPayloadSize returns the number of bytes from the start of the first record's payload to the
// end of the last record's payload.
func runPayloadSize(run []index.Entry) int {
	last := run[len(run)-1]
	return int(last.Location.Offset-run[0].Location.Offset) + logPayloadSize(last.Spec)
}
