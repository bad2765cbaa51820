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

// readRepair tracks the background repairs that are started when a read detects corruption.
type readRepair struct {
	mu      sync.Mutex
	running map[id.Data]chan struct{} // keyed by the object's first data ID; closed when the repair finishes
	stop    chan struct{}             // closed by Close
	closed  bool
	tasks   sync.WaitGroup
}

// onChecksumMismatch starts repairing an object that failed checksum verification, so that the
// client's retry succeeds. It waits until the repair finishes or ctx is done.
func (dr *dataReader) onChecksumMismatch(ctx context.Context, version resolvedVersion) {
	first := slices.IndexFunc(version.manifest.Parts, func(p *metapb.Part) bool { return len(p.DataId) == id.Size })
	if first < 0 {
		return
	}
	done := dr.readRepair.start(id.Data(version.manifest.Parts[first].DataId), func(ctx context.Context) {
		err := dr.verifyAndRepair(ctx, version, io.Discard)
		dr.cfg.Logger.Error("checksum mismatch while reading object", "bucket", version.Bucket, "key", version.Key, "version", version.VersionID, "still_damaged", err)
	})
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// start runs the repair function in the background, unless the same data is already being repaired
// or the concurrency limit has been reached. It returns a channel that is closed when the repair of
// the data finishes. If no repair is running, the channel is already closed.
func (r *readRepair) start(data id.Data, repair func(context.Context)) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if done := r.running[data]; done != nil {
		return done
	}
	done := make(chan struct{})
	if r.closed || len(r.running) >= maxConcurrentReadRepairs { // a later read will trigger the repair again
		close(done)
		return done
	}
	r.running[data] = done
	r.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), readRepairTimeout)
		defer cancel()
		r.tasks.Go(func() {
			select {
			case <-r.stop:
				cancel()
			case <-ctx.Done():
			}
		})
		defer func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.running, data)
			close(done)
		}()
		repair(ctx)
	})
	return done
}

// Close stops the engine's background work and waits for it to finish.
func (e *Engine) Close() {
	h := &e.reader.readRepair
	h.mu.Lock()
	if !h.closed {
		h.closed = true
		close(h.stop)
	}
	h.mu.Unlock()
	h.tasks.Wait()
}
