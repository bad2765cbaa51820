package rebalance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// stallTimeout is the maximum time that a re-encoding attempt waits for its drives to transfer one
// stripe or to commit the shards.
const stallTimeout = 10 * time.Minute

var (
	errStalled     = errors.New("a drive is not responding")
	errDataChanged = errors.New("rebalance: re-encoding was superseded, or the data was deleted")
)

// reencoding describes one attempt to re-encode data with a different scheme.
type reencoding struct {
	from fanout.Ref // the current shards; those on lost drives are omitted
	to   fanout.Ref // the new shards, in a generation that is reserved for this attempt
	// release returns the space that was set aside for the attempt.
	release func(done bool)
}

func (r *Rebalancer) newReencoding(from, to fanout.Ref, release func(bool)) reencoding {
	drives, overdue := r.driveSets.Current(), r.cfg.Repairs.Overdue()
	from.Drives = slices.Clone(from.Drives)
	for i, d := range from.Drives {
		if !drives.Alive(d) && (drives.Disposition(d) == shardmove.Lost || slices.Contains(overdue, d)) {
			from.Drives[i] = id.Drive{}
		}
	}
	return reencoding{from, to, release}
}

// targetBytes returns the size of the new shards.
func (job *reencoding) targetBytes() int64 {
	return job.to.Layout.ShardLen() * int64(len(job.to.Drives))
}

// reencode writes and verifies the new shards, and swaps them in. The reaper in package repair
// deletes the old shards later. The attempt is canceled if interrupted returns an error.
func (r *Rebalancer) reencode(ctx context.Context, job reencoding, interrupted func() error) error {
	stored, err := r.writeAndVerify(ctx, job, interrupted)
	if !stored {
		// Do not delete anything, because a failed write removes its own shards. Any other shards
		// with the same names were written before the group was revived from a stale replica, and
		// may be the last copy of the data.
		return err
	}
	if err == nil {
		err = interrupted()
	}
	drives := r.driveSets.Current()
	// Abort if a target drive has started draining in the meantime, because the drain may already
	// consider that drive empty.
	if err == nil && slices.ContainsFunc(job.to.Drives, func(d id.Drive) bool { return drives.Disposition(d) != shardmove.Staying }) {
		err = errLayoutChanged
	}
	if err == nil {
		// If the outcome is unknown, the new shards must stay. The sweep deletes them if the swap
		// was not applied.
		if err = r.coordinator().SwapLayout(ctx, job.to); !kind.Is(err, kind.Conflict) && !kind.Is(err, kind.NotFound) {
			return err
		}
		err = errDataChanged
	}
	r.cfg.Shards.Discard(ctx, job.to.Data.WithGeneration(job.to.Layout.Generation), job.to.Drives)
	return err
}

// writeAndVerify writes all new shards, and then reads them back and compares them with the source.
// It reports whether the shards were stored, even if the comparison fails.
func (r *Rebalancer) writeAndVerify(ctx context.Context, job reencoding, interrupted func() error) (stored bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := min(stallTimeout, shardmove.TransferTimeout(job.to.Layout.ShardLen()))
	watchdog := time.AfterFunc(timeout, func() { cancel(errStalled) })
	defer watchdog.Stop()
	written, readBack := xxh3.New(), xxh3.New()
	err = r.writeGeneration(ctx, job, func(b []byte) error {
		_, _ = written.Write(b)
		if err := interrupted(); err != nil {
			return err
		}
		watchdog.Stop()
		defer watchdog.Reset(timeout)
		size := job.to.Layout.StoredBytes(int64(len(b)))
		defer r.recordReencodedBytes(size)
		return r.limiter.WaitN(ctx, int(size))
	})
	stored = err == nil
	if err == nil {
		err = r.cfg.Shards.GetVerified(ctx, job.to, func(b []byte) error {
			_, _ = readBack.Write(b)
			watchdog.Reset(timeout)
			return nil
		})
		if err == nil && readBack.Sum128() != written.Sum128() {
			err = kind.New(kind.Corrupt, "checksum does not match the source data")
		}
		if err != nil {
			err = fmt.Errorf("verify the new shards: %w", err)
		}
	}
	if err != nil && errors.Is(context.Cause(ctx), errStalled) {
		err = errStalled
	}
	return stored, err
}

// writeGeneration decodes the current shards and encodes the data into the new ones. It calls
// beforeWrite with each piece of the data.
//
// All current shards must be readable and consistent. Otherwise a corrupt shard could be encoded
// into a consistent generation, and the shards that reveal the corruption would be deleted.
func (r *Rebalancer) writeGeneration(ctx context.Context, job reencoding, beforeWrite func([]byte) error) error {
	readCtx, cancelRead := context.WithCancel(ctx)
	defer cancelRead()
	src, dst := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := r.cfg.Shards.GetVerified(readCtx, job.from, func(b []byte) error {
			if err := beforeWrite(b); err != nil {
				return err
			}
			_, err := dst.Write(b)
			return err
		})
		dst.CloseWithError(err)
		done <- err
	}()
	l := job.to.Layout
	_, err := r.cfg.Shards.Put(ctx, fanout.PutSpec{
		Data: job.to.Data, Generation: l.Generation, Scheme: l.Scheme, BlockLen: l.BlockLen, Length: l.Length, Drives: job.to.Drives, Margin: l.M,
	}, src)
	cancelRead()
	src.Close()
	if readErr := <-done; kind.Is(readErr, kind.Corrupt) {
		return errors.Join(readErr, r.coordinator().QueueRepair(ctx, job.from.Data.Group(), [][]byte{job.from.Data[:]}))
	}
	return err
}

func (r *Rebalancer) recordReencodedBytes(n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reencodeMeter.Add(r.cfg.Now(), n)
}
