package replica

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftstate"
)

// errSuperseded is the state of a replica whose group continues in another history.
var errSuperseded = errors.New("replica: the group continues without this replica")

// isCovered reports whether discarding a copy that ends at last loses nothing that h lacks.
func isCovered(last history.EntryID, h *history.History) bool {
	return last.Index <= 1 || h.Contains(last) // index 1 is the empty state
}

// freeze stops r, and queues the rest of its log for the applier, including the entries that are not
// known to be committed, because they may have been acknowledged. It returns those entries. The group
// stays busy on this drive until the caller replaces its entry in l.halted.
func (l *loop) freeze(r *replica) ([]*pb.Entry, error) {
	if l.processAllReady(r); r.installing || r.refilling {
		return nil, kind.New(kind.Unavailable, "replica: group %d is installing a snapshot on drive %s", r.group, l.drive.ID)
	}
	entries, err := r.st.Entries(max(r.scheduled.Index, r.st.Base.Index)+1, r.st.Last()+1, math.MaxUint64)
	if err != nil {
		l.apply.reportResult(applyResult{driveErr: err})
		return nil, err
	}
	l.stopReplica(r)
	l.halted[r.group] = haltedReplica{raftID: r.id, err: errSuperseded, busy: true}
	if !r.stateLost && len(entries) > 0 {
		l.applyAfterLog(l.newApplyJob(r, entries))
	}
	return entries, nil
}

// yield permanently stops the group's running or halted replica in favor of another history, and then
// calls next. If the replica has any entry that the winner lacks, it is kept until an operator erases
// it. Otherwise it stays halted until it is replaced. If yield returns false, it has done nothing.
func (l *loop) yield(group uint32, winner *history.History, next func()) bool {
	recovery := winner.LastRecovery()
	k := raftstate.Kept{KeptReplica: raftgroup.KeptReplica{Group: group, Since: time.Now().UTC(), Quarantined: true}, LogRange: l.newRangeID()}
	own := l.halted[group].history
	var entries []*pb.Entry
	r := l.replicas[group]
	if r != nil {
		var err error
		if entries, err = l.freeze(r); err != nil {
			return false
		}
		own, k.LastChange, k.Fork = r.history, r.lastChangeTime(), r.fork
	}
	if history.CompareRecoveries(winner, &own) > 0 {
		k.Recovery, k.Quarantined = recovery.ID, !slices.Contains(recovery.Survivors, l.drive.ID)
	}
	k.RaftID = l.halted[group].raftID
	l.halted[group] = haltedReplica{raftID: k.RaftID, err: errSuperseded, busy: true}
	var st *raftstate.State
	var keep bool
	l.storeDurably(func() (err error) {
		if st, err = l.loadState(group); err != nil {
			return err
		}
		if r != nil && !r.stateLost && !r.broken {
			entries = nil // they have been applied
		}
		n := len(entries) - 1
		keep = st != nil && !isCovered(st.Applied, winner) ||
			n >= 0 && !isCovered(history.EntryID{Index: entries[n].GetIndex(), Term: entries[n].GetTerm()}, winner)
		if !keep {
			return nil
		}
		return raftstate.Keep(l.drive.KV, &k, entries)
	}, func() {
		delete(l.halted, group)
		l.writeTombstone(group, k.RaftID, true)
		switch {
		case keep:
			l.kept.Store(new(append(slices.Clone(*l.kept.Load()), k)))
			l.logKept(&k)
		case st != nil:
			l.halted[group] = haltedReplica{raftID: k.RaftID, err: errSuperseded, history: st.History()}
		}
		next()
	})
	return true
}

func (l *loop) logKept(k *raftstate.Kept) {
	if k.Quarantined {
		l.cfg.Logger.Error("a metadata replica belongs to another history and is quarantined; see `holdfast admin status`", "drive", l.drive.ID, "group", k.Group)
	} else {
		l.cfg.Logger.Warn("keeping a metadata replica that a recovery has replaced; see `holdfast admin status`", "drive", l.drive.ID, "group", k.Group)
	}
}

// isQuarantined reports whether the drive has a quarantined replica of the group.
func (l *loop) isQuarantined(group uint32) bool {
	return slices.ContainsFunc(*l.kept.Load(), func(k raftstate.Kept) bool { return k.Group == group && k.Quarantined })
}

// loadKept reads the kept replicas from the KV.
func (l *loop) loadKept() error {
	txn := l.drive.KV.Begin(false)
	defer txn.Discard()
	kept, err := raftstate.LoadKept(txn)
	l.kept.Store(&kept)
	return err
}

// Kept returns the replicas of other histories on a local drive. It does not block.
func (h *Host) Kept(drive id.Drive) (all []raftgroup.KeptReplica) {
	if l := h.driveLoop(drive); l != nil {
		for _, k := range *l.kept.Load() {
			all = append(all, k.KeptReplica)
		}
	}
	return all
}

// HasStarted reports whether the replicas of a local drive have been loaded. Until then, Kept returns none.
func (h *Host) HasStarted(drive id.Drive) bool { return h.driveLoop(drive) != nil }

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
