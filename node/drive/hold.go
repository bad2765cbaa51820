package drive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"holdfast/internal/kind"
)

var errNotHeld = errors.New("the drive was added or reopened after the hold started")

// Hold stops the deletion of shards and the collection of the shard log, so that another program can
// copy the drive's files in any order without missing a shard. The hold lasts until Release is called,
// the drive is closed, or free space is low. Call Release even if Hold fails.
func (d *Drive) Hold(ctx context.Context) error {
	// Reclaimable space is unusable during the hold, so free some of it first.
	if err := d.collectSpareSpace(0); err != nil {
		return err
	}
	d.hold.Store(new(error))
	round := d.gc.round.Load()
	d.gc.wake()
	select {
	case <-round.done:
	case <-d.gc.stopped:
	case <-ctx.Done():
		return kind.Wrap(kind.Canceled, ctx.Err(), "garbage collection has not stopped")
	}
	touched := make(chan error, 1)
	go func() { touched <- d.inOwnDirectory(d.touchChangedSegments) }()
	select {
	case err := <-touched:
		return errors.Join(err, d.CheckHold())
	case <-ctx.Done():
		return kind.Wrap(kind.Canceled, ctx.Err(), "the disk is too slow; try again")
	}
}

// touchChangedSegments advances the modification time of the segments that were written since the last
// hold. Segments have a fixed size and rsync compares whole seconds, so rsync would otherwise never copy
// records that were appended in the second in which it last read the file. A time without a fraction
// identifies the segments that are already done.
func (d *Drive) touchChangedSegments() error {
	entries, err := os.ReadDir(d.path(shardsName))
	next := time.Now().Add(time.Second)
	for _, e := range entries {
		info, err := e.Info()
		if err == nil && info.ModTime().Nanosecond() != 0 {
			err = os.Chtimes(filepath.Join(d.path(shardsName), e.Name()), time.Time{}, next.Truncate(time.Second))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return err
}

// CheckHold returns nil if the drive has been held without interruption since Hold. If free space is
// low, it ends the hold.
func (d *Drive) CheckHold() error {
	state := d.hold.Load()
	if state == nil {
		return errNotHeld
	}
	if *state != nil {
		return *state
	}
	if err := d.checkSpareSpace(0); kind.Is(err, kind.Full) {
		err = fmt.Errorf("the drive is nearly full: %w", err)
		d.hold.CompareAndSwap(state, &err)
		d.gc.wake()
		return err
	}
	return nil
}

func (d *Drive) isHeld() bool { return d.CheckHold() == nil }

// Release ends the hold, if there is one.
func (d *Drive) Release() {
	d.hold.Store(nil)
	d.gc.wake()
}
