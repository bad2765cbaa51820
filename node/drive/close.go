package drive

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"time"

	"holdfast/internal/kind"
)

// offlineCloseTimeout is how long Close waits for an offline drive. Its disk may hang, and the
// unflushed data is not needed.
const offlineCloseTimeout = 2 * time.Second

// closeTimeout is how long Close waits for any drive, because a hung disk never reports an error.
const closeTimeout = time.Minute

// Close finishes pending writes, flushes Badger's memtables and writes the clean shutdown marker.
// If the drive is offline, or goes offline during the call, Close waits only a few seconds. It waits
// up to closeTimeout otherwise, or if the cause was corruption or a lack of space.
//
// If Close returns ErrStillOpen, the caller must call it again. Any other result is final, and
// later calls return the same result.
func (d *Drive) Close() error {
	select {
	case d.closing <- struct{}{}:
	case <-d.closeDone:
		return d.closeErr
	}
	err := d.closeWithTimeout()
	if err != nil {
		err = fmt.Errorf("drive: close %s: %w", d.cfg.Path, err)
	}
	if errors.Is(err, ErrStillOpen) {
		<-d.closing
		return err
	}
	d.closeErr = err
	close(d.closeDone)
	return err
}

func (d *Drive) closeWithTimeout() error {
	if d.closeResult == nil {
		done := make(chan error, 1)
		d.closeResult = done
		go func() { done <- d.close() }()
	}
	go d.checkPresence() // the next periodic check may be seconds away
	wentOut := d.offline
	late := time.After(closeTimeout)
	for {
		select {
		case err := <-d.closeResult:
			d.closeResult = nil
			return err
		case <-wentOut:
			wentOut = nil
			if err := d.Failed(); !kind.Is(err, kind.Corrupt) && !isOutOfSpace(err) {
				late = time.After(offlineCloseTimeout)
			}
		case <-late:
			return fmt.Errorf("%w: %w", ErrStillOpen, cmp.Or(d.Failed(), os.ErrDeadlineExceeded))
		}
	}
}

func (d *Drive) close() error {
	d.stopDeferredWork()
	d.gc.stop()
	d.gate.Lock()
	d.closed = true
	d.gate.Unlock()
	d.inflight.Wait()
	d.space.invalidate()
	// Closing Badger flushes its memtables, which needs free space. If there is not enough, leave
	// Badger open. Should the process exit in that state, the next Open replays the logs.
	if err := d.failIfNoSpaceToClose(); isOutOfSpace(err) || err != nil && d.IsOutOfSpace() {
		return errors.Join(ErrStillOpen, err)
	}
	errs := d.closeComponents()
	if errors.Join(errs...) == nil && d.Failed() == nil {
		stopped := d.updateOrigin(func(o *origin) {
			if o.Running = false; !d.interrupted.Load() {
				o.HeldSince = time.Time{}
			}
		})
		errs = append(errs, stopped, d.writeFile(cleanName, d.buildShutdownMarker().encode()))
	}
	return errors.Join(append(errs, d.lock.Close())...)
}

// closeComponents closes the logs, the index, the blob store and the database, if they are open.
// Each component is closed before the components that it writes to.
func (d *Drive) closeComponents() []error {
	var errs []error
	add := func(err error) {
		if err != nil {
			errs = append(errs, err)
		}
	}
	if d.shard != nil {
		add(d.shard.Close())
	}
	if d.index != nil {
		add(d.index.Close())
	}
	d.raftMu.Lock()
	if d.raft != nil {
		add(d.raft.Close())
	}
	d.raftMu.Unlock()
	if d.blobs != nil {
		d.blobs.Close()
	}
	if d.db != nil {
		add(d.db.Close())
	}
	return errs
}
