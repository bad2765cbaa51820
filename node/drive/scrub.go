package drive

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/drive/blob"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
	"holdfast/node/drive/shard"
	"holdfast/node/sketch"
)

const (
	// maxStepBytes is the number of bytes after which a scrub step ends. It is large enough that
	// seeks between the log and the blob files take only a small fraction of a step's time.
	maxStepBytes = 32 << 20
	// maxStepShards is the maximum number of digests that a step writes or examines. That many
	// digests must fit in one transaction, even with the smallest memtable.
	maxStepShards = 1024
	// stepRetryDelay is how long a caller should wait if another caller is running a step.
	stepRetryDelay = 100 * time.Millisecond
)

var _ node.Scrubber = (*Drive)(nil)

// scrubState holds the in-memory state of the scrub. The persistent state is in the index.
type scrubState struct {
	mu        sync.Mutex // held during a step
	lastStart time.Time  // when the last step started
	lastBytes int64      // how much the last step read
	cleanup   []byte     // cursor for deleting old digests
}

// errStepFull stops the scan of the log when a step has collected enough work.
var errStepFull = errors.New("drive: scrub step reached its work limit")

// ScrubStep implements node.Scrubber. It reads the shard log sequentially, and the blob files in
// the order of their records. It returns kind.Full if the drive is too full to store digests.
func (d *Drive) ScrubStep(ctx context.Context, req node.ScrubRequest) (node.ScrubStep, error) {
	if err := d.beginOp(); err != nil {
		return node.ScrubStep{}, err
	}
	defer d.endOp()
	s := &d.scrub
	if !s.mu.TryLock() {
		return node.ScrubStep{Pass: req.Pass, Wait: stepRetryDelay}, nil
	}
	defer s.mu.Unlock()
	pass, err := d.index.Pass()
	if err != nil {
		return node.ScrubStep{}, d.indexError(err)
	}
	age, want := time.Since(pass.Started), req.Pass
	if want == 0 {
		finish := req.Finish && pass.Completed < pass.Number
		if want = pass.Number; want == 0 || !finish && (age < 0 || age >= req.MaxAge) {
			want++
		}
	}
	if want <= pass.Completed {
		return node.ScrubStep{Pass: want, Complete: true, Fraction: 1}, nil
	}
	if d.space.readOnly() || d.ballast.LimitErr() != nil {
		return node.ScrubStep{}, kind.New(kind.Full, "drive %s is too full to store scrub results", d.ID())
	}
	step := node.ScrubStep{Pass: want}
	var digests []index.Digest
	switch {
	case want > pass.Number:
		pass = index.Pass{Number: want, Completed: pass.Completed, Started: time.Now(), End: d.shard.End()}
		s.cleanup = nil
		// The pass does not cover newer shards, so they must not be written to a deleted file.
		_ = d.shard.CheckSegmentExists(pass.End.Segment)
	case !pass.Next.Less(pass.End):
		if s.cleanup, err = d.index.DeleteOldDigests(pass.Number, s.cleanup, maxStepShards); err != nil {
			return step, d.failUnlessFull(err)
		}
		if s.cleanup == nil {
			pass.Completed = pass.Number
		}
	case s.delay(req.BytesPerSecond) > 0:
		step.Fraction, step.Wait = d.passProgress(pass), s.delay(req.BytesPerSecond)
		return step, nil
	default:
		v := stepVerifier{d: d, pass: &pass, budget: min(maxStepBytes, max(1, req.BytesPerSecond))}
		s.lastStart = time.Now()
		err := d.background.run(ctx, func(pace vfs.Pacer) error { return v.run(ctx, pace) })
		if s.lastBytes = v.bytes; err != nil {
			return step, d.classifyError(err)
		}
		digests, step.Corrupt = v.digests, v.corrupt
		pass.Shards += int64(len(digests))
	}
	if err := d.index.SavePass(pass, digests); err != nil {
		return step, d.failUnlessFull(err)
	}
	step.Complete, step.Fraction = want <= pass.Completed, d.passProgress(pass)
	return step, nil
}

// delay returns the time until the next step may start at the given rate.
func (s *scrubState) delay(bytesPerSecond int64) time.Duration {
	period := float64(s.lastBytes) / float64(max(1, bytesPerSecond)) * float64(time.Second)
	return time.Until(s.lastStart.Add(time.Duration(period)))
}

// failUnlessFull handles an error from a nonessential database write. It returns kind.Full if the
// drive is out of space. Any other error takes the drive offline.
func (d *Drive) failUnlessFull(err error) error {
	if isOutOfSpace(err) {
		return kind.Wrap(kind.Full, err, "drive %s is full", d.ID())
	}
	return d.indexError(err)
}

func (d *Drive) passProgress(p index.Pass) float64 {
	return min(1, float64(p.Shards)/float64(max(1, d.index.ShardCount())))
}

// stepVerifier verifies the shards of one scrub step. It does not check whether the records are
// live, because each index lookup could cost a seek. Drive.Digests later ignores the results for
// dead records.
type stepVerifier struct {
	d      *Drive
	pass   *index.Pass
	budget int64 // bytes after which the step ends

	bytes   int64      // bytes read, including the blob files that are still to be read
	blobs   []index.Op // records whose blob files are still to be read
	digests []index.Digest
	corrupt []node.Shard
}

// run verifies records in one segment, starting at pass.Next, and advances pass.Next.
func (v *stepVerifier) run(ctx context.Context, pace vfs.Pacer) error {
	if err := v.scanLog(ctx, pace); err != nil {
		return err
	}
	slices.SortFunc(v.blobs, func(a, b index.Op) int { return cmp.Compare(a.Shard.Blob, b.Shard.Blob) })
	for _, op := range v.blobs {
		if ctx.Err() != nil {
			return kind.Wrap(kind.Canceled, ctx.Err(), "drive: scrub")
		}
		sum := newScrubSketch(op.Shard.Shard)
		if err := v.recordResult(op, sum, v.d.blobs.Verify(op.Shard.Blob, op.Shard.Spec, sum, pace)); err != nil {
			return err
		}
	}
	return nil
}

func (v *stepVerifier) scanLog(ctx context.Context, pace vfs.Pacer) error {
	p := v.pass
	segment, ok := v.d.shard.SegmentFrom(p.Next.Segment)
	if !ok || segment.ID > p.End.Segment {
		p.Next = p.End
		return nil
	}
	if segment.ID > p.Next.Segment {
		p.Next = log.Pos{Segment: segment.ID}
	}
	if v.d.shard.CheckSegmentExists(p.Next.Segment) != nil {
		p.Next = log.Pos{Segment: p.Next.Segment + 1}
		return nil //nolint:nilerr // the shards get no digests, so they are checked separately
	}
	end := int64(math.MaxInt64)
	if p.Next.Segment == p.End.Segment {
		end = p.End.Offset
	}
	err := v.d.shard.ScanRange(p.Next, end, pace, v.d.skipBadSector, func(pos log.Pos, recordKind uint8, payload []byte) error {
		if v.bytes >= v.budget || len(v.digests)+len(v.blobs) >= maxStepShards {
			p.Next = pos
			return errStepFull
		}
		if ctx.Err() != nil {
			return kind.Wrap(kind.Canceled, ctx.Err(), "drive: scrub")
		}
		return v.visitRecord(pos, recordKind, payload)
	})
	switch {
	case errors.Is(err, errStepFull):
		return nil
	case err != nil && !errors.Is(err, log.ErrNoSegment): // garbage collection may have removed it
		return err
	}
	p.Next = log.Pos{Segment: p.Next.Segment + 1}
	return nil
}

// visitRecord verifies a shard that is stored inline in its log record. A shard in a blob file is
// queued for later verification.
func (v *stepVerifier) visitRecord(pos log.Pos, recordKind uint8, payload []byte) error {
	v.bytes += log.RecordSize(len(payload))
	if recordKind != kindShard {
		return nil
	}
	op, err := decodeRecord(pos, recordKind, payload)
	switch {
	case err != nil:
		return nil //nolint:nilerr // the shard gets no digest, so it is checked separately
	case op.Shard.Blob == 0:
		sum := newScrubSketch(op.Shard.Shard)
		return v.recordResult(op, sum, verifyLogBlocks(op.Shard.Spec, payload, sum))
	}
	v.blobs = append(v.blobs, op)
	v.bytes += int64(op.Shard.Length)
	return nil
}

// recordResult records the result of verifying a shard. It returns verifyErr unless that error
// indicates a corrupt shard, a bad sector or a missing blob file.
func (v *stepVerifier) recordResult(op index.Op, sum *sketch.Sketch, verifyErr error) error {
	s := op.Shard.Shard
	switch {
	case verifyErr == nil:
		v.digests = append(v.digests, index.Digest{Shard: s, Pass: v.pass.Number, Location: op.Pos, Sum: sum.Digest()})
		return nil
	case errors.Is(verifyErr, blob.ErrNotFound):
		v.bytes -= int64(op.Shard.Length) // nothing was read
	case !errors.Is(verifyErr, shard.ErrCorrupt) && !v.d.isBadSector(verifyErr):
		return verifyErr
	}
	e, exists, err := v.d.index.Get(s)
	if err != nil {
		return v.d.indexError(err)
	}
	if exists && e.Location == op.Pos {
		v.corrupt = append(v.corrupt, s)
	}
	return nil
}

// newScrubSketch returns an empty sketch for computing a shard's digest. The seed is the last eight
// bytes of the data ID, which are random. All drives thus use the same weights without
// coordination.
func newScrubSketch(s node.Shard) *sketch.Sketch {
	return sketch.New(binary.BigEndian.Uint64(s.Data[len(s.Data)-8:]))
}

// Digests implements node.Scrubber.
func (d *Drive) Digests(ctx context.Context, pass uint64, shards []node.Shard) ([]node.ShardDigest, error) {
	if err := d.beginOp(); err != nil {
		return nil, err
	}
	defer d.endOp()
	latest, err := d.index.Pass()
	if err != nil {
		return nil, d.indexError(err)
	}
	results := make([]node.ShardDigest, len(shards))
	for i, s := range shards {
		if ctx.Err() != nil {
			return nil, kind.Wrap(kind.Canceled, ctx.Err(), "drive: read digests")
		}
		e, exists, err := d.index.Get(s)
		if err != nil {
			return nil, d.indexError(err)
		}
		if !exists {
			continue
		}
		digest, err := d.index.Digest(s)
		if err != nil {
			return nil, d.indexError(err)
		}
		results[i].Spec = e.Spec
		switch {
		case digest.Pass >= max(1, pass) && digest.Location == e.Location:
			results[i].State, results[i].Digest = node.DigestVerified, digest.Sum
		case latest.Number >= max(1, pass) && !e.Origin.Less(latest.End):
			results[i].State = node.DigestTooNew
		}
	}
	return results, nil
}
