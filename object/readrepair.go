package object

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

const (
	// maxConcurrentReadRepairs limits the number of read repairs in progress, because each one
	// reads and verifies a whole object.
	maxConcurrentReadRepairs = 2
	// readRepairTimeout limits the duration of one read repair. Objects that take longer are left
	// to the deep scrub.
	readRepairTimeout = time.Hour
)

// readRepair tracks the background repairs started by reads that detected corruption.
type readRepair struct {
	mu      sync.Mutex
	running map[id.Data]chan struct{} // keyed by the object's first data ID; closed when the repair finishes
	stop    chan struct{}             // closed by Close
	closed  bool
	tasks   sync.WaitGroup
}

// onChecksumMismatch starts repairing an object that failed checksum verification, so that the
// client's retry succeeds. It waits until the repair finishes or ctx is done.
func (e *Engine) onChecksumMismatch(ctx context.Context, f resolvedVersion) {
	first := slices.IndexFunc(f.manifest.Parts, func(p *metapb.Part) bool { return len(p.DataId) == id.Size })
	if first < 0 {
		return
	}
	done := e.readRepair.start(id.Data(f.manifest.Parts[first].DataId), func(ctx context.Context) {
		err := e.verifyAndRepair(ctx, f, io.Discard)
		e.cfg.Logger.Error("checksum mismatch while reading object", "bucket", f.Bucket, "key", f.Key, "version", f.VersionID, "still_damaged", err)
	})
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// start runs the repair function in the background, unless a repair of the same data is already
// running or the concurrency limit is reached. The returned channel is closed when no repair of
// that data is running.
func (h *readRepair) start(data id.Data, work func(context.Context)) <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if done := h.running[data]; done != nil {
		return done
	}
	done := make(chan struct{})
	if h.closed || len(h.running) >= maxConcurrentReadRepairs { // a later read will trigger the repair again
		close(done)
		return done
	}
	h.running[data] = done
	h.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), readRepairTimeout)
		defer cancel()
		h.tasks.Go(func() {
			select {
			case <-h.stop:
				cancel()
			case <-ctx.Done():
			}
		})
		defer func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			delete(h.running, data)
			close(done)
		}()
		work(ctx)
	})
	return done
}

// Close stops the engine's background work and waits for it to finish.
func (e *Engine) Close() {
	h := &e.readRepair
	h.mu.Lock()
	if !h.closed {
		h.closed = true
		close(h.stop)
	}
	h.mu.Unlock()
	h.tasks.Wait()
}
