package drive

import (
	"cmp"
	"context"
	"slices"

	"holdfast/internal/buffer"
	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/node/drive/index"
)

const (
	// maxPrefetchBytes is the most that one call of Prefetch reads. It limits the time for which
	// the call occupies the disk, and the amount of other data that it evicts from the cache.
	maxPrefetchBytes = 64 << 20
	// maxPrefetchRun is the maximum size of one read from the shard log.
	maxPrefetchRun = 1 << 20
	// maxPrefetchGap is the largest gap between two log records that is read rather than skipped.
	// The kernel reads whole pages, so such a gap costs at most one more page.
	maxPrefetchGap = 4096
)

// Prefetch implements node.Drive. Calls take turns, because concurrent calls would make the disk
// seek between them.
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
		n := adjacentRecords(entries)
		err = d.background.run(ctx, func(yield func()) error { return d.prefetchRun(entries[:n], yield) })
		entries = entries[n:]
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
			return nil, d.fail(err)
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

// adjacentRecords returns the number of leading entries that one read can cover. It is at least 1.
func adjacentRecords(entries []index.Entry) int {
	first, n := entries[0].Location, 1
	for ; n < len(entries); n++ {
		e := entries[n]
		if e.Blob != 0 || e.Location.Segment != first.Segment || e.Location.Offset-recordEnd(entries[n-1]) > maxPrefetchGap || recordEnd(e)-first.Offset > maxPrefetchRun {
			break
		}
	}
	return n
}

func recordEnd(e index.Entry) int64 { return e.Location.Offset + int64(e.Bytes) }

// prefetchRun reads one blob file, or a run of adjacent log records. It ignores read errors, which
// the reads that follow will encounter and report.
func (d *Drive) prefetchRun(run []index.Entry, yield func()) error {
	if err := d.beginOp(); err != nil {
		return err
	}
	defer d.endOp()
	first, last := run[0], run[len(run)-1]
	if first.Blob != 0 {
		_ = d.blobs.Verify(first.Blob, first.Spec, nil, yield)
		return nil
	}
	b := buffer.Get(int(last.Location.Offset-first.Location.Offset) + logPayloadSize(last.Spec))
	defer buffer.Put(b)
	_ = d.shard.ReadPart(first.Location, 0, *b)
	return nil
}
