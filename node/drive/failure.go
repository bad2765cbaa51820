package drive

import (
	"errors"
	"io/fs"
	"syscall"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node/drive/blob"
	"holdfast/node/drive/log"
	"holdfast/node/drive/shard"
)

// Fail takes the drive offline, so that all further operations are rejected. Only the first error
// is recorded. The drive stays offline until the process restarts or, if it ran out of space, until
// it is reopened.
func (d *Drive) Fail(err error) {
	if errors.Is(err, fs.ErrNotExist) {
		if gone := d.displaced(); gone != nil {
			err = gone // more informative than the first missing file
		}
	}
	if err == nil || !d.out.CompareAndSwap(nil, &err) {
		return
	}
	close(d.wentOut)
	d.log.Error("a drive failed and is offline", "error", err)
	if d.Recoverable() && d.cfg.OnDamage != nil {
		go d.cfg.OnDamage(d.ID(), err)
	}
}

// IsRecoverable reports whether the drive is offline for a reason that reopening can fix: a full
// file system, or a temporary shortage of file descriptors or memory. It also matches the error
// message, because Badger and Raft do not wrap their causes.
func (d *Drive) Recoverable() bool {
	err := d.Failed()
	if err == nil || outOfRoom(err) {
		return err != nil
	}
	return Temporary(err)
}

// IsTemporary reports whether a drive that failed with err is worth reopening, because err
// indicates a shortage of space, file descriptors or memory and not a device failure.
func Temporary(err error) bool {
	if err == nil || errors.Is(err, ErrLocked) {
		return false
	}
	temporary := func(e syscall.Errno) bool { return vfs.IsFull(e) || ofProcess(e) }
	return says(err.Error(), temporary) && !saysBroken(err.Error())
}

func (d *Drive) fail(err error) error {
	d.Fail(err)
	return d.answer(err)
}

// Failed returns the error that took the drive offline, or nil if it is online.
func (d *Drive) Failed() error {
	if err := d.out.Load(); err != nil {
		return *err
	}
	return nil
}

// defaultHangTimeout exceeds both the internal retry time of most disks and the latency of a disk
// that is merely overloaded.
const defaultHungAfter = 30 * time.Second

// checkHung returns an error if a disk call has been blocked for longer than the hang timeout.
// Unlike a failure, a hang is not permanent: pending operations complete if the disk recovers.
func (d *Drive) hung() error {
	took := d.disk.Oldest()
	hangs := took >= d.cfg.hungAfter
	if d.hangs.Swap(hangs) != hangs {
		if hangs {
			d.log.Error("disk is not responding; check it, and replace it if it does not recover", "for", took.Round(time.Second).String())
		} else {
			d.log.Info("disk is responding again")
		}
	}
	if !hangs {
		return nil
	}
	return kind.New(kind.Unavailable, "the disk has not responded for %s", took.Round(time.Second))
}

// beginOp registers an operation, or returns an error if the drive is offline or closed. On
// success, the caller must call endOp.
func (d *Drive) enter() error {
	d.gate.RLock()
	defer d.gate.RUnlock()
	err := d.admit()
	if err == nil && d.closed {
		err = kind.New(kind.Unavailable, "drive %s is closed", d.ID())
	}
	if err == nil {
		d.underway.Add(1)
	}
	return err
}

func (d *Drive) leave() { d.underway.Done() }

// checkOnline returns a kind.Unavailable error if the drive is offline.
func (d *Drive) admit() error {
	if err := d.Failed(); err != nil {
		return kind.Wrap(kind.Unavailable, err, "drive %s is offline", d.ID())
	}
	return nil
}

// classifyError assigns an error kind to an error from one of the drive's components. A device or
// sync error also takes the drive offline.
func (d *Drive) answer(err error) error {
	if err == nil || kind.Of(err) != kind.Unknown {
		return err
	}
	var syncErr *blob.SyncError
	switch {
	case errors.As(err, &syncErr) || Broken(err):
		d.Fail(err)
		return kind.Wrap(kind.Unavailable, err, "drive %s is offline", d.ID())
	case errors.Is(err, shard.ErrDamaged) || errors.Is(err, log.ErrDamaged):
		return kind.Wrap(kind.Damaged, err, "drive %s", d.ID())
	case vfs.IsFull(err):
		d.space.forget()
		return kind.Wrap(kind.Full, err, "drive %s is full", d.ID())
	}
	return kind.Wrap(kind.Unavailable, err, "drive %s", d.ID())
}
