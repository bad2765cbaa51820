package replica

import (
	"cmp"
	"context"
	"slices"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftstate"
)

// Kept returns the replicas of other histories on a local drive. It does not block.
func (h *Host) Kept(drive id.Drive) (all []raftgroup.KeptReplica) {
	if l := h.driveLoop(drive); l != nil {
		for _, k := range *l.kept.Load() {
			all = append(all, k.KeptReplica)
		}
	}
	return all
}

// EraseKept erases the kept replicas on a local drive, except those that were stopped after the given
// time, which the operator cannot have seen. The drive then accepts new replicas of their groups.
func (h *Host) EraseKept(ctx context.Context, drive id.Drive, notAfter time.Time) error {
	l := h.driveLoop(drive)
	if l == nil {
		return kind.New(kind.NotFound, "replica: drive %s not found on this host", drive)
	}
	erased := slices.DeleteFunc(slices.Clone(*l.kept.Load()), func(k raftstate.Kept) bool { return k.Since.After(notAfter) })
	return l.await(ctx, func(done func(error)) {
		l.storeDurably(func() error {
			return raftstate.Update(l.drive.KV, func(txn raftstate.Txn) (err error) {
				for i := range erased {
					err = cmp.Or(err, erased[i].Erase(txn))
				}
				return err
			})
		}, func() {
			rest := slices.Clone(*l.kept.Load())
			for _, k := range erased {
				rest = slices.DeleteFunc(rest, func(other raftstate.Kept) bool { return other.LogRange == k.LogRange })
				l.scheduleSweep(k.Range)
				l.scheduleSweep(k.LogRange)
			}
			l.kept.Store(&rest)
			done(nil)
		})
	})
}

// await runs start on the loop, and waits until the work that it starts has called done.
func (l *loop) await(ctx context.Context, start func(done func(error))) error {
	result := make(chan error, 1)
	l.in.addCall(func(*loop) {
		if ctx.Err() == nil { // otherwise the caller may have chosen another drive by now
			start(func(err error) { trySend(result, err) })
		}
	})
	select {
	case err := <-result:
		return err
	case <-l.stopped:
		return kind.New(kind.Unavailable, "replica: drive %s has stopped", l.drive.ID)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// storeDurably runs write on the applier, after all log writes and apply jobs that were started so
// far. It then flushes the KV, and runs next on the loop. An error takes the drive offline.
func (l *loop) storeDurably(write func() error, next func()) {
	l.flushDeferredJobs()
	l.applyAfterLog(applyJob{r: &replica{}, write: func() error {
		err := write()
		if err == nil {
			l.flushKV(func(err error) { l.apply.reportResult(applyResult{driveErr: err, next: next}) })
		}
		return err
	}})
}

// applyAfterLog passes j to the applier once all log writes that were started so far are durable. If
// the KV were ahead of the log after a power failure, a replica would be lost.
func (l *loop) applyAfterLog(j applyJob) {
	if l.submitBatch(); len(l.inflight) == 0 {
		l.applyNow(j)
		return
	}
	b := l.inflight[len(l.inflight)-1]
	b.applyJobs = append(b.applyJobs, j)
}
