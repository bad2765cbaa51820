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

// Fail takes the drive out: everything asked of it from now on is refused. The first reason is
// kept; there is no way back but a new process, or another Open where it was out of room.
func (d *Drive) Fail(err error) {
	if errors.Is(err, fs.ErrNotExist) {
		if gone := d.displaced(); gone != nil {
			err = gone // says more than the first file that was missed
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

// Recoverable reports whether the drive is offline for a reason that reopening cures: a full file
// system, or a temporary shortage such as of file descriptors or memory. It matches the text of the
// error too, because Badger and Raft do not wrap their causes.
func (d *Drive) Recoverable() bool {
	err := d.Failed()
	if err == nil || outOfRoom(err) {
		return err != nil
	}
	return Temporary(err)
}

// Temporary reports whether a drive that failed or did not open with err is worth opening again,
// because err is a shortage of space, file descriptors or memory and not a fault of the device.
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

// Failed is why the drive is out, or nil.
func (d *Drive) Failed() error {
	if err := d.out.Load(); err != nil {
		return *err
	}
	return nil
}

// defaultHungAfter is longer than most disks try again by themselves, and than one takes that is merely overrun.
const defaultHungAfter = 30 * time.Second

// hung says that the disk hangs, or nil. Unlike a drive that failed, this one may come back: what is asked of it waits, and is done
// if the disk goes on.
func (d *Drive) hung() error {
	took := d.disk.Oldest()
	hangs := took >= d.cfg.hungAfter
	if d.hangs.Swap(hangs) != hangs {
		if hangs {
			d.log.Error("a disk does not respond; check it, and replace it if it does not recover", "for", took.Round(time.Second).String())
		} else {
			d.log.Info("the disk responds again")
		}
	}
	if !hangs {
		return nil
	}
	return kind.New(kind.Unavailable, "the disk hangs: it owes an answer for %s", took.Round(time.Second))
}

// enter begins an operation; leave ends it. Nothing begins once the drive is out or closed.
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

// admit refuses everything once the drive is out.
func (d *Drive) admit() error {
	if err := d.Failed(); err != nil {
		return kind.Wrap(kind.Unavailable, err, "drive %s is out", d.ID())
	}
	return nil
}

// answer gives an error of the drive's parts its kind, and takes the drive out if it says so.
func (d *Drive) answer(err error) error {
	if err == nil || kind.Of(err) != kind.Unknown {
		return err
	}
	var syncErr *blob.SyncError
	switch {
	case errors.As(err, &syncErr) || Broken(err):
		d.Fail(err)
		return kind.Wrap(kind.Unavailable, err, "drive %s is out", d.ID())
	case errors.Is(err, shard.ErrDamaged) || errors.Is(err, log.ErrDamaged):
		return kind.Wrap(kind.Damaged, err, "drive %s", d.ID())
	case vfs.IsFull(err):
		d.space.forget()
		return kind.Wrap(kind.Full, err, "drive %s is full", d.ID())
	}
	return kind.Wrap(kind.Unavailable, err, "drive %s", d.ID())
}
