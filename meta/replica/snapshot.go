package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftstate"
)

// SnapshotHeader is sent before the chunks of a snapshot. Message is Raft's snapshot message,
// updated with the index, term and configuration of the data that follows. Its RejectHint, which Raft
// ignores in such a message, holds a lower bound of the data's size on disk, or 0.
type SnapshotHeader struct {
	Group    uint32
	From, To id.Drive
	Learner  bool
	Message  *pb.Message
}

// stagedRange is a received snapshot that is stored in a separate range and not yet installed.
type stagedRange struct {
	rangeID uint64
	at      history.EntryID
}

// maxConcurrentSnapshots is the maximum number of snapshots that a drive sends concurrently. Each
// one reads an entire range.
const maxConcurrentSnapshots = 2

// snapshotMetadata implements raft.Storage.Snapshot. It returns only the metadata of the current
// state. The data and its actual index are read later, when the snapshot is sent. This works
// because Raft accepts a snapshot that is newer than the one it requested.
func (r *replica) snapshotMetadata() (*pb.Snapshot, error) {
	index := r.applied.Load()
	term, err := r.st.Term(index)
	if err != nil || index == 0 {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return newSnapshot(history.EntryID{Index: index, Term: term}, r.config), nil
}

func newSnapshot(last history.EntryID, c *raftgroup.Config) *pb.Snapshot {
	return &pb.Snapshot{
		Data:     c.Encode(),
		Metadata: &pb.SnapshotMetadata{ConfState: c.Conf, Index: new(last.Index), Term: new(last.Term)},
	}
}

// sendSnapshot streams the replica's range to a follower on a new goroutine.
func (l *loop) sendSnapshot(r *replica, m *pb.Message) {
	to, ok := r.config.Members[m.GetTo()]
	if !ok || r.isStreamingTo(m.GetTo()) || l.sending == maxConcurrentSnapshots || l.tick < r.noSpaceUntil[to] {
		r.node.ReportSnapshot(m.GetTo(), raft.SnapshotFailure)
		return
	}
	if r.sending == nil {
		r.sending, r.noSpaceUntil = map[uint64]*transfer{}, map[id.Drive]uint64{}
	}
	ctx, cancel := context.WithCancelCause(l.ctx)
	t := &transfer{cancel: cancel, streaming: true}
	if m.GetSnapshot() != nil {
		t.term = m.GetTerm()
	}
	r.sending[m.GetTo()] = t
	l.sending++
	head := SnapshotHeader{
		Group: r.group, From: l.drive.ID, To: to,
		Learner: r.config.IsLearner(m.GetTo()), Message: m,
	}
	go func() {
		defer cancel(nil)
		err := l.streamRange(ctx, r, head, t)
		l.in.addCall(func(l *loop) {
			l.sending--
			t.streaming, t.lastProgress = false, l.tick
			status := raft.SnapshotFinish
			if err != nil {
				delete(r.sending, m.GetTo())
				status = raft.SnapshotFailure
				if kind.Is(err, kind.Full) {
					r.noSpaceUntil[to] = l.tick + noSpaceRetryTicks
				}
				l.cfg.Logger.Warn("cannot send a snapshot", "group", r.group, "to", to, "error", err)
			}
			if !r.stopped {
				r.node.ReportSnapshot(m.GetTo(), status)
				l.markDirty(r)
			}
		})
	}()
}

// streamRange streams the replica's range. It reads the range and its applied index in one
// transaction.
func (l *loop) streamRange(ctx context.Context, r *replica, header SnapshotHeader, t *transfer) error {
	if !l.enter() {
		return ErrClosed
	}
	defer l.leave()
	watchdog := time.AfterFunc(transferStallTimeout, func() { t.cancel(errStalled) })
	defer watchdog.Stop()
	txn := l.drive.KV.Begin(false)
	defer txn.Discard()
	st, err := raftstate.Load(txn, r.group)
	if err != nil {
		return err
	}
	if st == nil || st.RaftID != r.id {
		return fmt.Errorf("replica: group %d has no state on this drive", r.group)
	}
	original := header.Message
	size, _ := l.drive.rangeBytes(st.RangeID)
	header.Message = &pb.Message{
		Type: pb.MsgSnap.Enum(), To: original.To, From: original.From, Term: original.Term,
		Snapshot: newSnapshot(st.Applied, st.Config), RejectHint: new(uint64(size)),
	}
	prefix := raftstate.RangePrefix(st.RangeID)
	it := txn.Iterate(prefix)
	defer it.Close()
	it.Seek(prefix)
	var w raftstate.ChunkWriter
	return l.host.transport.Stream(ctx, header, func() ([]byte, error) {
		if _, err := w.Next(it, txn, l.cfg.ChunkBytes); err != nil {
			return nil, err
		}
		t.set(w.Rows, t.bytes.Load()+int64(len(w.Buf)))
		watchdog.Reset(transferStallTimeout)
		return w.Buf, nil
	})
}

// ReceiveSnapshot receives a snapshot for a local drive. It writes the data to a new range and then
// passes the message to the replica, which installs or discards that range.
func (h *Host) ReceiveSnapshot(ctx context.Context, header SnapshotHeader, nextChunk func() ([]byte, error)) error {
	l := h.driveLoop(header.To)
	if l == nil {
		return fmt.Errorf("replica: drive %s not found on this host", header.To)
	}
	if r := l.runningReplica(header.Group); r != nil {
		r.refill.incoming.Add(1)
		defer r.refill.incoming.Add(-1)
	}
	meta := header.Message.GetSnapshot().GetMetadata()
	staged := &stagedRange{rangeID: l.newRangeID(), at: history.EntryID{Index: meta.GetIndex(), Term: meta.GetTerm()}}
	if err := l.stageSnapshot(ctx, header, staged, nextChunk); err != nil {
		l.scheduleSweep(staged.rangeID)
		return err
	}
	m := Message{Group: header.Group, From: header.From, To: header.To, Learner: header.Learner, Raft: header.Message, staged: staged}
	taken := l.in.addWork(func(w *workSet) bool { w.messages = append(w.messages, m); return true })
	if !taken {
		return ErrClosed
	}
	return nil
}

// stageSnapshot writes all chunks to the staged range. It holds the loop's gate only while it
// writes a chunk. The local drive can therefore be stopped while nextChunk is waiting for the
// sender's disk.
func (l *loop) stageSnapshot(ctx context.Context, header SnapshotHeader, staged *stagedRange, nextChunk func() ([]byte, error)) error {
	var c raftstate.RowChecksum
	expected, claim := int64(min(header.Message.GetRejectHint(), math.MaxInt64>>8)), spaceClaim{l: l}
	defer claim.release()
	for size := int64(0); ctx.Err() == nil; {
		chunk, err := nextChunk()
		switch {
		case err == io.EOF && c.Ended:
			return nil
		case err == io.EOF:
			return raftstate.ErrMalformedSnapshot
		case err != nil:
			return err
		}
		if err := claim.update(size, max(expected-size, int64(len(chunk)))); err != nil {
			return err
		}
		if err := l.writeChunkOrAbandon(ctx, staged, &c, chunk); err != nil {
			return err
		}
		size += int64(len(chunk))
		if r := l.runningReplica(header.Group); r != nil {
			r.received.set(c.Rows, size)
		}
	}
	return context.Cause(ctx)
}

// writeChunkOrAbandon writes a chunk, but stops waiting for the write when ctx is done. It must not
// block indefinitely, because the caller holds either the gate of the sending drive or one of the
// node's few snapshot slots. Until an abandoned write returns, the receiving drive rejects further
// chunks, so that retries do not accumulate blocked goroutines.
func (l *loop) writeChunkOrAbandon(ctx context.Context, staged *stagedRange, checksum *raftstate.RowChecksum, chunk []byte) error {
	if l.abandonedWrites.Load() > 0 {
		return fmt.Errorf("replica: drive %s is still writing a chunk of an earlier snapshot", l.drive.ID)
	}
	// Copy the chunk, because the caller reuses the buffer even if the write is abandoned.
	done, own := make(chan error, 1), bytes.Clone(chunk)
	go func() { done <- l.writeChunk(raftstate.RangePrefix(staged.rangeID), checksum, own) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	l.abandonedWrites.Add(1)
	go func() {
		if err := <-done; err != nil {
			l.cfg.Logger.Debug("abandoned snapshot write failed", "drive", l.drive.ID, "error", err)
		}
		l.abandonedWrites.Add(-1)
		l.scheduleSweep(staged.rangeID) // the first sweep may have missed this chunk
	}()
	return context.Cause(ctx)
}

func (l *loop) writeChunk(prefix []byte, checksum *raftstate.RowChecksum, chunk []byte) error {
	if l.ctx.Err() != nil || !l.enter() {
		return ErrClosed
	}
	defer l.leave()
	txn := l.drive.KV.Begin(true)
	defer func() { txn.Discard() }()
	err := checksum.ReadChunk(chunk, func(key, value []byte) (err error) {
		k := slices.Concat(prefix, key)
		if err = txn.Set(k, value); !errors.Is(err, raftstate.ErrTxnTooBig) {
			return err
		}
		if err = txn.Commit(); err != nil { // the transaction may hold part of this row, which is rewritten below
			return err
		}
		txn = l.drive.KV.Begin(true)
		return txn.Set(k, value)
	})
	if err != nil {
		return err
	}
	return txn.Commit()
}

// stepSnapshot passes a snapshot message to Raft, and deletes the staged data if Raft rejects it.
func (l *loop) stepSnapshot(r *replica, m *Message) {
	if r.stateLost && l.startRefill(r, m) {
		return
	}
	// Ignore this snapshot while another snapshot is being installed. Raft would accept it, but the
	// staged data would be deleted before installation. The leader resends whatever is missing.
	if r.installing {
		return
	}
	// If the sender is a candidate, Raft would mistake it for the leader. See
	// requestStateFromCandidate.
	if r.stateLost && r.lead != m.Raft.GetFrom() && m.staged != nil {
		return
	}
	r.staged, m.staged = m.staged, nil
	_ = r.node.Step(m.Raft)
	l.processAllReady(r)
	if r.staged != nil {
		l.scheduleSweep(r.staged.rangeID)
		r.staged = nil
	}
}

// installJob replaces a replica's range with a staged range.
type installJob struct {
	staged  *stagedRange
	config  *raftgroup.Config
	message *pb.Message // nil for a refill
	old     uint64      // ID of the range being replaced
}

// startInstall starts to install a snapshot that Raft has accepted. All other writes of the replica
// are queued until it completes.
func (l *loop) startInstall(r *replica, m *pb.Message) {
	meta := m.GetSnapshot().GetMetadata()
	config, err := raftgroup.DecodeConfig(m.GetSnapshot().GetData())
	if err != nil || r.staged == nil || r.staged.at != (history.EntryID{Index: meta.GetIndex(), Term: meta.GetTerm()}) {
		panic(fmt.Sprintf("replica: group %d: snapshot %d has no staged data (%v)", r.group, meta.GetIndex(), err))
	}
	job := &installJob{staged: r.staged, config: config, message: m}
	r.staged, r.installing, r.stateLost, r.config = nil, true, false, config
	r.resetHistory(job.staged.at)
	l.queueInstall(r, job)
}

// queueInstall passes job to the applier once all earlier writes of r are durable. If the KV were
// ahead of the log after a power failure, the replica would be lost.
func (l *loop) queueInstall(r *replica, job *installJob) {
	j := applyJob{r: r, install: job}
	if b := l.lastPendingBatch(r); b != nil {
		b.applyJobs = append(b.applyJobs, j)
	} else {
		l.applyNow(j)
	}
}

// installRange switches the replica to the staged range in one transaction, and then flushes the
// KV. The flush is needed because later acknowledgments must not depend on data that is only in a
// memtable.
func (a *applier) installRange(j *applyJob) error {
	r, job := j.r, j.install
	job.old = r.rangeID.Load()
	r.values.Reset()
	// A refill keeps the existing log, so do not record the snapshot as installed. Otherwise
	// recovery would accept a log that ends before the snapshot.
	if r.installed = 0; job.message != nil {
		r.installed = job.staged.at.Index
	}
	st := raftstate.State{RaftID: r.id, RangeID: job.staged.rangeID, Applied: job.staged.at, Installed: r.installed, Config: job.config}
	if err := a.l.storeState(r.group, st); err != nil {
		return err
	}
	r.rangeID.Store(job.staged.rangeID)
	r.applied.Store(job.staged.at.Index)
	a.l.flushKV(func(err error) {
		d := applyResult{r: r, install: job}
		if err != nil {
			d = applyResult{driveErr: fmt.Errorf("replica: drive %s: flush snapshot: %w", a.l.drive.ID, err)}
		}
		a.reportResult(d)
	})
	return nil
}

// finishInstall restarts the replica's log at the installed snapshot, and then writes the queued
// storage messages.
func (l *loop) finishInstall(r *replica, job *installJob) {
	l.scheduleSweep(job.old)
	if job.message == nil {
		l.finishRefill(r, job)
		return
	}
	r.flushed = job.staged.at.Index
	r.installing = false
	l.writeStorageMessage(r, job.message, &job.staged.at)
	behind := r.queuedAppends
	r.queuedAppends = nil
	for _, m := range behind {
		l.onStorageAppend(r, m)
	}
}
