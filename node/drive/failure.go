package drive

import (
	"errors"
	"io/fs"
	"syscall"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
)

// Fail takes the drive offline, so that it rejects all further operations. Only the first error is
// recorded. If the cause is recoverable (see IsRecoverable), the drive stays offline until it is
// reopened. Otherwise it stays offline until the process restarts.
func (d *Drive) Fail(err error) {
	if errors.Is(err, fs.ErrNotExist) {
		if gone := d.checkDirIdentity(); gone != nil {
			err = gone // this error is more informative than one about a single missing file
		}
	}
	if err == nil || !d.failure.CompareAndSwap(nil, &err) {
		return
	}
	close(d.offline)
	d.log.Error("drive failed and was taken offline", "error", err)
	if d.IsRecoverable() && d.cfg.OnReopenNeeded != nil {
		go d.cfg.OnReopenNeeded(d.ID(), err)
	}
}

// IsRecoverable reports whether the drive is offline for a reason that reopening can fix: a full
// file system, or a temporary shortage of file descriptors or memory. It also inspects the error
// text, because Badger and Raft do not wrap the underlying errors.
func (d *Drive) IsRecoverable() bool {
	err := d.Failed()
	if err == nil || isOutOfSpace(err) {
		return err != nil
	}
	return IsTemporary(err)
}

// IsTemporary reports whether err indicates a shortage of space, file descriptors or memory, rather
// than a device failure. A drive that failed with such an error is worth reopening.
func IsTemporary(err error) bool {
	if err == nil || errors.Is(err, ErrLocked) {
		return false
	}
	temporary := func(e syscall.Errno) bool { return vfs.IsFull(e) || isTransientError(e) }
	return mentionsErrno(err.Error(), temporary) && !mentionsDeviceError(err.Error())
}

func (d *Drive) fail(err error) error {
	d.Fail(err)
	return d.classifyError(err)
}

// Failed returns the error that took the drive offline, or nil if it is online.
func (d *Drive) Failed() error {
	if err := d.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// defaultHangTimeout is how long a system call may block before the disk is considered hung. It is
// longer than most disks spend on internal retries, and longer than an overloaded disk takes to
// respond.
const defaultHangTimeout = 30 * time.Second

// checkHung returns an error if a disk call has been blocked for longer than the hang timeout.
// Unlike a failure, a hang is not permanent: pending operations complete if the disk recovers.
func (d *Drive) checkHung() error {
	took := d.disk.OldestCallAge()
	hangs := took >= d.cfg.hangTimeout
	if d.wasHung.Swap(hangs) != hangs {
		if hangs {
			d.log.Error("disk is not responding; replace the disk if the problem persists", "for", took.Round(time.Second).String())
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
func (d *Drive) beginOp() error {
	d.gate.RLock()
	defer d.gate.RUnlock()
	err := d.checkOnline()
	if err == nil && d.closed {
		err = kind.New(kind.Unavailable, "drive %s is closed", d.ID())
	}
	if err == nil {
		d.inflight.Add(1)
	}
	return err
}

func (d *Drive) endOp() { d.inflight.Done() }

// checkOnline returns a kind.Unavailable error if the drive is offline.
func (d *Drive) checkOnline() error {
	if err := d.Failed(); err != nil {
		return kind.Wrap(kind.Unavailable, err, "drive %s is offline", d.ID())
	}
	return nil
}

// probeDisk returns an error unless the drive's disk can currently write and read (see vfs.Probe).
func (d *Drive) probeDisk() error {
	d.probeMu.Lock()
	defer d.probeMu.Unlock()
	return vfs.Probe(d.cfg.FS, d.cfg.Path)
}
