package fanout

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"holdfast/node"
)

// blockWatchDrive holds each written block until released is closed, and counts the blocks that
// changed in the meantime.
type blockWatchDrive struct {
	node.Drive
	released chan struct{}
	blocks   atomic.Int64
	changed  atomic.Int64
}

func (w *blockWatchDrive) Create(ctx context.Context, spec node.Spec) (node.Writer, error) {
	inner, err := w.Drive.Create(ctx, spec)
	return &blockWatchWriter{inner, w}, err
}

type blockWatchWriter struct {
	node.Writer
	drive *blockWatchDrive
}

func (w *blockWatchWriter) WriteBlock(ctx context.Context, block []byte, sum uint64) error {
	before := bytes.Clone(block)
	<-w.drive.released
	w.drive.blocks.Add(1)
	if !bytes.Equal(block, before) {
		w.drive.changed.Add(1)
	}
	return w.Writer.WriteBlock(ctx, block, sum)
}

// A write that abandons a drive must not reuse the block that the drive is still using.
func TestSlowDriveKeepsItsBlock(t *testing.T) {
	for _, stripes := range []int{1, 8} {
		synctest.Test(t, func(t *testing.T) {
			r := newTestEnv(t, 6, nil)
			slow := &blockWatchDrive{Drive: r.drives[1], released: make(chan struct{})}
			r.router.Add(slow)
			data := randomBytes(stripes*4*tinyBlock, 1)
			r.mustGet(r.put(r.smallBlockSpec(scheme42, len(data)), data), data)
			close(slow.released)
			r.f.Close()
			if slow.blocks.Load() == 0 || slow.changed.Load() > 0 {
				t.Errorf("%d stripes: %d of %d blocks changed while the drive had them", stripes, slow.changed.Load(), slow.blocks.Load())
			}
		})
	}
}
