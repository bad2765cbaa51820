package drive

import (
	"context"
	"errors"
	"fmt"

	"holdfast/internal/buffer"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/drive/blob"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
	"holdfast/node/drive/shard"
)

// Create implements node.Drive. Small shards are buffered in memory and written to the log as one
// record. Large shards are streamed to a blob file.
func (d *Drive) Create(ctx context.Context, spec node.Spec) (node.Writer, error) {
	if err := shard.ValidateSpec(spec); err != nil {
		return nil, err
	}
	if err := d.beginOp(); err != nil {
		return nil, err
	}
	defer d.endOp()
	if err := d.index.WaitForCapacity(ctx); err != nil {
		return nil, d.classifyError(err)
	}
	if err := d.ballast.LimitErr(); err != nil {
		return nil, d.classifyError(err)
	}
	d.gc.gate.noteCall(ctx)
	size, inLog := blob.Size(spec), spec.Length < uint64(d.cfg.BlobBytes)
	if inLog {
		size = log.RecordSize(logPayloadSize(spec))
	}
	if err := d.space.allocate(size, inLog); err != nil {
		return nil, d.classifyError(err)
	}
	w := writer{d: d, spec: spec, allocated: size}
	if !inLog {
		file, err := d.blobs.Create(spec)
		if err != nil {
			d.space.release(size)
			return nil, d.classifyError(err)
		}
		return &blobWriter{writer: w, file: file}, nil
	}
	return &logWriter{writer: w, buf: buffer.Get(logPayloadSize(spec))}, nil
}

// errWriterClosed is returned by a Writer that has been committed or aborted.
var errWriterClosed = errors.New("drive: shard writer has already been committed or aborted")

// writer holds the state shared by logWriter and blobWriter.
type writer struct {
	d         *Drive
	spec      node.Spec
	next      int // number of the next block
	closed    bool
	allocated int64 // bytes set aside by spaceTracker.allocate that have not been written yet
}

// recordWritten records that n bytes have been written. The total is capped at the space that was
// set aside for the shard.
func (w *writer) recordWritten(n int64) {
	n = min(n, w.allocated)
	w.allocated -= n
	w.d.space.recordWritten(n)
}

// checkNextBlock returns an error unless block is valid as the next block of the shard.
func (w *writer) checkNextBlock(block []byte) error {
	if w.closed {
		return errWriterClosed
	}
	if w.next >= w.spec.Blocks() {
		return fmt.Errorf("drive: block %d is out of range for %s, which has %d blocks", w.next, w.spec.Shard, w.spec.Blocks())
	}
	if want := w.spec.BlockSize(w.next); len(block) != want {
		return fmt.Errorf("drive: block %d of %s has %d bytes, want %d", w.next, w.spec.Shard, len(block), want)
	}
	return nil
}

// checkComplete returns an error unless the writer is open and all blocks have been written.
func (w *writer) checkComplete() error {
	if w.closed {
		return errWriterClosed
	}
	if w.next != w.spec.Blocks() {
		return fmt.Errorf("drive: cannot commit %s: only %d of %d blocks written", w.spec.Shard, w.next, w.spec.Blocks())
	}
	return nil
}

// commit writes the log record that makes the shard visible. The onWritten callback is called once
// the log write has finished.
func (w *writer) commit(ctx context.Context, h shard.Header, payload []byte, onWritten func()) error {
	h.Encode(payload)
	err := w.d.append(ctx, kindShard, [][]byte{payload}, func(op *index.Op) {
		op.Kind, op.Shard = index.Put, h
	}, onWritten)
	if observe := w.d.onCommit.Load(); observe != nil && err == nil {
		err = (*observe)(ctx, w.spec.Data)
	}
	return w.d.classifyError(err)
}

// logWriter buffers a small shard and writes it to the shard log on Commit.
type logWriter struct {
	writer
	buf *[]byte
}

func (w *logWriter) WriteBlock(_ context.Context, block []byte, sum uint64) error {
	if err := w.d.checkOnline(); err != nil {
		return err
	}
	if err := w.checkNextBlock(block); err != nil {
		return err
	}
	at := (*w.buf)[blockOffset(w.spec, w.next):]
	copy(at, block)
	if err := shard.WriteTrailer(at[len(block):], w.spec, w.next, at[:len(block)], sum); err != nil {
		return w.d.classifyError(err)
	}
	w.next++
	return nil
}

func (w *logWriter) Commit(ctx context.Context) error {
	if err := w.d.beginOp(); err != nil {
		return err
	}
	defer w.d.endOp()
	if err := w.checkComplete(); err != nil {
		return err
	}
	if err := w.d.waitForCollector(ctx); err != nil {
		return w.d.classifyError(err)
	}
	w.closed = true
	w.recordWritten(w.allocated) // the log has already preallocated its segment
	d, buf, s := w.d, w.buf, w.spec.Shard
	d.background.begin(ctx).end() // do not hold the turn, so that concurrent commits share a sync
	d.pendingCommits.begin(s)
	return w.commit(ctx, shard.Header{Spec: w.spec}, *buf, func() {
		d.pendingCommits.end(s)
		buffer.Put(buf)
	})
}

func (w *logWriter) Abort() {
	if !w.closed {
		w.closed = true
		w.d.space.release(w.allocated)
		buffer.Put(w.buf)
	}
}

// blobWriter writes a large shard to its file.
type blobWriter struct {
	writer
	file *blob.Writer
}

func (w *blobWriter) WriteBlock(ctx context.Context, block []byte, sum uint64) error {
	if err := w.d.beginOp(); err != nil {
		return err
	}
	defer w.d.endOp()
	if err := w.checkNextBlock(block); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return kind.Wrap(kind.Canceled, err, "drive: write %s", w.spec.Shard)
	}
	if err := w.d.waitForCollector(ctx); err != nil {
		return w.d.classifyError(err)
	}
	w.d.gc.gate.noteCall(ctx)
	if err := w.d.checkSpaceForBlock(); err != nil {
		return w.d.classifyError(err)
	}
	defer w.d.background.begin(ctx).end()
	if err := w.file.WriteBlock(block, sum); err != nil {
		return w.d.classifyError(err)
	}
	w.recordWritten(int64(len(block)))
	w.next++
	return nil
}

func (w *blobWriter) Commit(ctx context.Context) error {
	if err := w.d.beginOp(); err != nil {
		return err
	}
	defer w.d.endOp()
	if err := w.checkComplete(); err != nil {
		return err
	}
	w.closed = true
	w.recordWritten(w.allocated) // the remainder is block padding
	w.d.pendingCommits.begin(w.spec.Shard)
	done := func() { w.d.pendingCommits.end(w.spec.Shard) }
	if err := w.sync(ctx); err != nil {
		done()
		return w.d.classifyError(err)
	}
	h := shard.Header{Spec: w.spec, Blob: w.file.Number()}
	return w.commit(ctx, h, make([]byte, shard.HeaderLen), done)
}

// sync makes the blob file durable. If ctx is done by the time the sync finishes, it removes the
// file and returns an error.
func (w *blobWriter) sync(ctx context.Context) error {
	if err := w.d.background.run(ctx, func(vfs.Pacer) error { return w.file.Commit() }); err != nil {
		return err
	}
	if ctx.Err() == nil {
		return nil
	}
	if err := w.d.blobs.Remove(w.file.Number()); err != nil {
		return err
	}
	return kind.Wrap(kind.Canceled, ctx.Err(), "drive: commit %s", w.spec.Shard)
}

func (w *blobWriter) Abort() {
	if !w.closed {
		w.closed = true
		w.d.space.release(w.allocated)
		w.file.Abort()
	}
}
