package drive

import (
	"errors"
	"fmt"
	"time"

	"holdfast/internal/kind"
	"holdfast/node/drive/kv"
)

// offlineCloseTimeout is how long Close waits for an offline drive. Badger retries flushes to a
// dead disk forever, which blocks its writers, and the flushed data is not needed anyway.
const closeOutWait = 2 * time.Second

// Close finishes pending writes, flushes Badger's memtables and writes the clean shutdown marker.
// If the drive is or goes offline, Close waits only a few seconds. After ErrStillOpen, call Close
// again to finish. Any other result is final and is also returned by later calls.
func (d *Drive) Close() error {
	select {
	case d.closing <- struct{}{}:
	case <-d.ended:
		return d.closeErr
	}
	err := d.closeInTime()
	if err != nil {
		err = fmt.Errorf("drive: close %s: %w", d.cfg.Path, err)
	}
	if errors.Is(err, ErrStillOpen) {
		<-d.closing
		return err
	}
	d.closeErr = err
	close(d.ended)
	return err
}

func (d *Drive) closeInTime() error {
	if d.closeEnds == nil {
		done := make(chan error, 1)
		d.closeEnds = done
		go func() { done <- d.close() }()
	}
	go d.checkPresence() // the next periodic check may be seconds away
	wentOut := d.wentOut
	var late <-chan time.Time
	poll := time.NewTicker(roomPoll)
	defer poll.Stop()
	for {
		select {
		case err := <-d.closeEnds:
			d.closeEnds = nil
			return err
		case <-wentOut:
			wentOut = nil
			if err := d.Failed(); !kind.Is(err, kind.Damaged) && !outOfRoom(err) {
				late = time.After(closeOutWait)
			}
		case <-poll.C:
			// Badger waits for its compactions, which cannot be canceled.
			if err := d.ballast.Blocked(); err != nil {
				return errors.Join(ErrStillOpen, err)
			}
		case <-late:
			return errors.Join(ErrStillOpen, d.Failed())
		}
	}
}

func (d *Drive) close() error {
	d.stopLater()
	d.gc.stop()
	d.gate.Lock()
	d.closed = true
	d.gate.Unlock()
	d.underway.Wait()
	d.space.forget()
	// Closing Badger flushes its memtables, which needs free space. If the process exits without
	// closing it, the next Open replays the logs.
	if err := d.closingRoom(); outOfRoom(err) || err != nil && d.OutOfRoom() {
		return errors.Join(ErrStillOpen, err, d.condemn(), d.markManifest())
	}
	errs := append(d.closeParts(), d.condemn(), d.markManifest())
	if errors.Join(errs...) == nil && d.Failed() == nil {
		if err := d.writeFile(cleanName, d.rests().encode()); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, d.lock.Close())...)
}

// persistCorruptionMarker marks the database as corrupt for the next Open if VerifyTables found
// corruption that no read has hit yet.
func (d *Drive) condemn() error {
	if err := d.unsound.Load(); err != nil && d.db.Damage() == nil {
		return kv.Condemn(d.path(badgerName), *err)
	}
	return nil
}

// closeComponents closes the open logs, index, blob store and database. Each is closed before the
// components it writes to.
func (d *Drive) closeParts() []error {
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
