package replica

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/zeebo/xxh3"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/fields"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/fsm"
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
	at      entryID
}

// maxConcurrentSnapshots is the maximum number of snapshots that a drive sends concurrently. Each
// one reads an entire range.
const maxConcurrentSnapshots = 2

var errMalformedSnapshot = errors.New("replica: malformed snapshot")

// snapshotMetadata implements raft.Storage.Snapshot. It returns only the metadata of the current
// state. The data and its actual index are read later, when the snapshot is sent. This works
// because Raft accepts a snapshot that is newer than the one it requested.
func (r *replica) snapshotMetadata() (*pb.Snapshot, error) {
	index := r.applied.Load()
	term, err := r.st.Term(index)
	if err != nil || index == 0 {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return newSnapshot(entryID{index, term}, r.config), nil
}

func newSnapshot(last entryID, c *groupConfig) *pb.Snapshot {
	return &pb.Snapshot{
		Data:     c.encode(),
		Metadata: &pb.SnapshotMetadata{ConfState: c.conf, Index: new(last.index), Term: new(last.term)},
	}
}

// sendSnapshot streams the replica's range to a follower on a new goroutine.
func (l *loop) sendSnapshot(r *replica, m *pb.Message) {
	to, ok := r.config.members[m.GetTo()]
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
		Learner: r.config.isLearner(m.GetTo()), Message: m,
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
	st, err := loadState(txn, r.group)
	if err != nil {
		return err
	}
	if st == nil || st.raftID != r.id {
		return fmt.Errorf("replica: group %d has no state on this drive", r.group)
	}
	original := header.Message
	size, _ := l.drive.rangeBytes(st.rangeID)
	header.Message = &pb.Message{
		Type: pb.MsgSnap.Enum(), To: original.To, From: original.From, Term: original.Term,
		Snapshot: newSnapshot(st.applied, st.config), RejectHint: new(uint64(size)),
	}
	prefix := rangePrefix(st.rangeID)
	it := txn.Iterate(prefix)
	defer it.Close()
	it.Seek(prefix)
	var w chunkWriter
	return l.host.transport.Stream(ctx, header, func() ([]byte, error) {
		if _, err := w.next(it, txn, l.cfg.ChunkBytes); err != nil {
			return nil, err
		}
		t.set(w.rows, t.bytes.Load()+int64(len(w.buf)))
		watchdog.Reset(transferStallTimeout)
		return w.buf, nil
	})
}

// rowChecksum holds the running row count and checksum that the sender and the receiver of a
// snapshot each compute.
type rowChecksum struct {
	rows  uint64
	sum   xxh3.Hasher
	ended bool
}

func (c *rowChecksum) addRow(row []byte) {
	_, _ = c.sum.Write(row)
	c.rows++
}

// trailer returns the value of a snapshot's last row, which has no key. The value holds the row
// count and the XXH3 hash of all preceding rows.
func (c *rowChecksum) trailer() []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, c.rows), c.sum.Sum64())
}

// chunkWriter builds snapshot chunks. Each row consists of the key length (u32), the value length
// (u32), the key and the value.
type chunkWriter struct {
	rowChecksum
	buf []byte
}

// next returns the next chunk of the snapshot of a range, or io.EOF after the last chunk.
func (w *chunkWriter) next(it fsm.Iterator, txn ReadTxn, size int) ([]byte, error) {
	if w.ended {
		return nil, io.EOF
	}
	if err := cmp.Or(w.fill(it, size), txn.Err()); err != nil {
		return nil, err
	}
	if w.ended = !it.Valid(); w.ended {
		w.appendRow(nil, w.trailer())
	}
	return w.buf, nil
}

// fill builds the next chunk, of about size bytes, from an iterator over a range.
func (w *chunkWriter) fill(it fsm.Iterator, size int) error {
	for w.buf = w.buf[:0]; it.Valid() && len(w.buf) < size; it.Next() {
		value, err := it.Value()
		if err != nil {
			return err
		}
		start := len(w.buf)
		w.appendRow(it.Key()[rangePrefixLen:], value)
		w.addRow(w.buf[start:])
	}
	return nil
}

func (w *chunkWriter) appendRow(key, value []byte) {
	w.buf = binary.LittleEndian.AppendUint32(w.buf, uint32(len(key)))
	w.buf = binary.LittleEndian.AppendUint32(w.buf, uint32(len(value)))
	w.buf = append(append(w.buf, key...), value...)
}

// readChunk calls visit for each row in chunk, and verifies the trailer if the chunk contains it.
func (c *rowChecksum) readChunk(chunk []byte, visit func(key, value []byte) error) error {
	d := fields.Reader{Buf: chunk}
	for d.Off < len(chunk) && !c.ended {
		start := d.Off
		k, v := int(d.Uint32()), int(d.Uint32())
		key, value := d.Bytes(k), d.Bytes(v)
		if d.Bad {
			return errMalformedSnapshot
		}
		if k == 0 {
			if !bytes.Equal(value, c.trailer()) {
				return errMalformedSnapshot
			}
			c.ended = true
			break
		}
		c.addRow(chunk[start:d.Off])
		if err := visit(key, value); err != nil {
			return err
		}
	}
	if d.Off != len(chunk) {
		return errMalformedSnapshot
	}
	return nil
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
	staged := &stagedRange{rangeID: l.newRangeID(), at: entryID{meta.GetIndex(), meta.GetTerm()}}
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
	var c rowChecksum
	expected, claim := int64(min(header.Message.GetRejectHint(), math.MaxInt64>>8)), spaceClaim{l: l}
	defer claim.release()
	for size := int64(0); ctx.Err() == nil; {
		chunk, err := nextChunk()
		switch {
		case err == io.EOF && c.ended:
			return nil
		case err == io.EOF:
			return errMalformedSnapshot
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
			r.received.set(c.rows, size)
		}
	}
	return context.Cause(ctx)
}

// writeChunkOrAbandon writes a chunk, but stops waiting for the write when ctx is done. It must not
// block indefinitely, because the caller holds either the gate of the sending drive or one of the
// node's few snapshot slots. Until an abandoned write returns, the receiving drive rejects further
// chunks, so that retries do not accumulate blocked goroutines.
func (l *loop) writeChunkOrAbandon(ctx context.Context, staged *stagedRange, checksum *rowChecksum, chunk []byte) error {
	if l.abandonedWrites.Load() > 0 {
		return fmt.Errorf("replica: drive %s is still writing a chunk of an earlier snapshot", l.drive.ID)
	}
	// Copy the chunk, because the caller reuses the buffer even if the write is abandoned.
	done, own := make(chan error, 1), bytes.Clone(chunk)
	go func() { done <- l.writeChunk(rangePrefix(staged.rangeID), checksum, own) }()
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

func (l *loop) writeChunk(prefix []byte, checksum *rowChecksum, chunk []byte) error {
	if l.ctx.Err() != nil || !l.enter() {
		return ErrClosed
	}
	defer l.leave()
	txn := l.drive.KV.Begin(true)
	defer func() { txn.Discard() }()
	err := checksum.readChunk(chunk, func(key, value []byte) (err error) {
		k := slices.Concat(prefix, key)
		if err = txn.Set(k, value); !errors.Is(err, ErrTxnTooBig) {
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
	config  *groupConfig
	message *pb.Message // nil for a refill
	old     uint64      // ID of the range being replaced
}

// startInstall starts to install a snapshot that Raft has accepted. All other writes of the replica
// are queued until it completes.
func (l *loop) startInstall(r *replica, m *pb.Message) {
	meta := m.GetSnapshot().GetMetadata()
	config, err := decodeConfig(m.GetSnapshot().GetData())
	if err != nil || r.staged == nil || r.staged.at != (entryID{meta.GetIndex(), meta.GetTerm()}) {
		panic(fmt.Sprintf("replica: group %d: snapshot %d has no staged data (%v)", r.group, meta.GetIndex(), err))
	}
	job := &installJob{staged: r.staged, config: config, message: m}
	r.staged, r.installing, r.stateLost, r.config = nil, true, false, config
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
	r.values.reset()
	// A refill keeps the existing log, so do not record the snapshot as installed. Otherwise
	// recovery would accept a log that ends before the snapshot.
	if r.installed = 0; job.message != nil {
		r.installed = job.staged.at.index
	}
	st := kvState{raftID: r.id, rangeID: job.staged.rangeID, applied: job.staged.at, installed: r.installed, config: job.config}
	if err := a.l.storeState(r.group, st); err != nil {
		return err
	}
	r.rangeID.Store(job.staged.rangeID)
	r.applied.Store(job.staged.at.index)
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
	r.flushed = job.staged.at.index
	r.installing = false
	l.writeStorageMessage(r, job.message, &job.staged.at)
	behind := r.queuedAppends
	r.queuedAppends = nil
	for _, m := range behind {
		l.onStorageAppend(r, m)
	}
}
