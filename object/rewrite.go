package object

import (
	"context"
	"io"
	"time"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
)

const (
	// rewriteWindow is how long after the end of a body a failed rewrite is retried. Writes to a
	// crashed node fail immediately, but the placer needs up to 3 s to learn of the crash.
	rewriteWindow = 4 * time.Second
	// minRewriteBackoff and maxRewriteBackoff limit the delay between rewrites.
	minRewriteBackoff = 100 * time.Millisecond
	maxRewriteBackoff = 500 * time.Millisecond
)

// rewriteShards recovers from a write that lost its quorum because drives became unreachable. It
// reads the data back from the shards that were stored, writes it with a new placement and possibly
// a narrower scheme, and deletes the old shards. It returns the new write and its drives.
//
// Every attempt has a new data ID, so a shard that an unreachable drive commits later is an orphan
// and cannot be mistaken for a shard of the result. Ciphertext is copied as it is and keeps its
// stream ID, so nothing is encrypted twice.
func (dw *dataWriter) rewriteShards(ctx context.Context, w *partWriter, partial *fanout.PartialError) (fanout.PutSpec, []id.Drive, error) {
	defer partial.Discard(ctx)
	deadline := w.src.end.Add(rewriteWindow)
	for attempt := 1; ; attempt++ {
		data, err := id.NewData(w.group, dw.cfg.Now(), dw.cfg.Rand)
		if err != nil {
			return fanout.PutSpec{}, nil, err
		}
		spec := dw.newRewriteSpec(data, w.length, partial.Failed)
		drives, end, err := dw.copyShards(ctx, partial.Ref, spec)
		if err == nil {
			w.src.end = end // the commit deadline applies to the new shards
			if w.dataKey == nil {
				w.part.StreamId = data[:]
			}
			return spec, drives, nil
		}
		if ctx.Err() != nil || kind.Is(err, kind.Full) {
			return spec, nil, err
		}
		backoff := wait.Backoff(attempt, minRewriteBackoff, maxRewriteBackoff)
		if time.Until(deadline) < backoff {
			return spec, nil, kind.Wrap(kind.Unavailable, err, "object: rewrite %s on the remaining drives", partial.Ref.Data)
		}
		if err := wait.Sleep(ctx, backoff); err != nil {
			return spec, nil, kind.Wrap(kind.Canceled, err, "object: rewrite %s", partial.Ref.Data)
		}
	}
}

// newRewriteSpec is like newPutSpec, but avoids the failed drives if enough others remain. The
// placer needs seconds to learn of a failure, and does not learn of one that affects only this
// transfer.
func (dw *dataWriter) newRewriteSpec(data id.Data, length int64, failed []id.Drive) fanout.PutSpec {
	if dw.cfg.PlaceAvoiding != nil {
		spec := fanout.PutSpec{Data: data, Length: length}
		spec.Scheme, spec.Drives, spec.Spares = dw.cfg.PlaceAvoiding(data, length, failed)
		if spec.Margin, spec.BlockLen = min(1, spec.Scheme.M), dw.cfg.Shards.BlockLen(spec.Scheme); hasQuorum(spec) {
			return spec
		}
	}
	return dw.newPutSpec(data, length)
}

// copyShards writes the data of from as spec describes. It also returns the time at which it read
// the last byte.
func (dw *dataWriter) copyShards(ctx context.Context, from fanout.Ref, spec fanout.PutSpec) ([]id.Drive, time.Time, error) {
	ctx, cancel := context.WithCancel(ctx)
	pipe := startSourcePipe(func(w io.Writer) error {
		return dw.cfg.Shards.Get(ctx, from, 0, spec.Length, func(b []byte) error {
			_, err := w.Write(b)
			return err
		})
	})
	defer pipe.Close()
	defer cancel() // runs first, so that Close does not wait for a slow read
	src := &exactReader{src: pipe, remaining: spec.Length}
	drives, err := dw.cfg.Shards.Put(ctx, spec, src)
	return drives, src.end, err
}
