package replica

import (
	"context"
	"errors"
	"maps"
	"slices"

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
	results := make(chan stopResult, len(remaining))
	for drive, changed := range remaining {
		h.shutdownWG.Go(func() {
			if changed != nil {
				<-changed
			}
			var err error
			if l := h.driveLoop(drive); l != nil { // nil if the drive was removed or could not be added
				l.in.addCall(func(l *loop) { l.stopping = true })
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
