package replica

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/internal/id"
)

// stopResult is the result of stopping one drive's loop.
type stopResult struct {
	drive id.Drive
	err   error
}

// Stop is like Close, but stops waiting when ctx is done. It returns the drives that have not
// stopped by then, for example because their disks hang. Those drives may still be in use and must
// not be closed. All other drives are safe to close.
func (h *Host) Stop(ctx context.Context) (stuck []id.Drive, err error) {
	h.closeOnce.Do(func() { h.stuck, h.closeErr = h.stop(ctx) })
	return h.stuck, h.closeErr
}

func (h *Host) stop(ctx context.Context) ([]id.Drive, error) {
	h.mu.Lock()
	h.stopping = true
	remaining := maps.Clone(h.changing) // the channel is nil unless the drive is being added or removed
	for drive := range h.allLoops() {
		remaining[drive] = h.changing[drive]
	}
	h.mu.Unlock()
	h.sendDeferredMessages(ctx)
	results := make(chan stopResult, len(remaining))
	for drive, changed := range remaining {
		h.shutdownWG.Go(func() {
			if changed != nil {
				<-changed
			}
			var err error
			if l := h.driveLoop(drive); l != nil { // nil if the drive was removed or could not be added
				l.in.addCall((*loop).stop)
				<-l.stopped
				err = l.releaseDrive()
			}
			results <- stopResult{drive, err}
		})
	}
	var errs []error
	for waiting := true; waiting && len(remaining) > 0; {
		select {
		case e := <-results:
			errs = append(errs, e.err)
			delete(remaining, e.drive)
		case <-ctx.Done():
			waiting = false
		}
	}
	h.cancel()
	return slices.Collect(maps.Keys(remaining)), errors.Join(errs...)
}

// deferredSendTimeout limits sendDeferredMessages, because a loop can block on a hung disk.
const deferredSendTimeout = time.Second

// sendDeferredMessages sends the entries and commit indexes that the leaders have held back. After a
// clean stop, any one replica can then prove that the others were restored from a snapshot.
func (h *Host) sendDeferredMessages(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, deferredSendTimeout)
	defer cancel()
	var sending sync.WaitGroup
	for _, l := range h.allLoops() {
		sending.Go(func() {
			runOnLoop(ctx, l, func(l *loop) bool {
				l.processDirty()
				l.sendDelayedAppends(matchAllReplicas)
				for _, r := range l.replicas {
					l.sendHeldMessages(r, true)
				}
				l.out.flush(h.transport)
				return true
			})
		})
	}
	sending.Wait()
}

// stop stores the commit indexes, and makes the loop exit after the current iteration.
func (l *loop) stop() {
	l.stopping = true
	l.processDirty()
	for _, r := range l.replicas {
		l.storeCommitIndex(r)
	}
}
