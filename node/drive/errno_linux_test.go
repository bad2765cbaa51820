package drive

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"syscall"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
)

// deviceErrors are errnos that failing disks, controllers and file systems are known to return.
var deviceErrors = []syscall.Errno{
	syscall.EIO, syscall.ENODATA, syscall.EREMOTEIO, syscall.ENOLINK, syscall.EILSEQ, syscall.EBADE, syscall.EBADMSG, syscall.ENXIO, syscall.ENODEV,
	syscall.EROFS, syscall.EUCLEAN, syscall.ESTALE, syscall.ETIMEDOUT, syscall.ENOTCONN, syscall.ENOMEDIUM, syscall.EPROTO, syscall.ESHUTDOWN,
}

// processErrors are errnos that do not indicate a device failure.
var processErrors = []syscall.Errno{
	syscall.EINTR, syscall.EAGAIN, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EINVAL, syscall.EACCES, syscall.ENOENT, syscall.ENOSPC, syscall.EDQUOT,
}

// Each errno is injected into a read. A failing drive that stayed online would be assigned the same
// shards again.
func TestDeviceErrorsTakeDriveOffline(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	read := func(e syscall.Errno) (*Drive, error) {
		faulty := vfs.NewFaulty(vfs.OS{}, nil)
		cfg := testConfig(vfstest.MemoryDir(t))
		cfg.FS = faulty
		d := open(t, cfg)
		s := testSpec(1, 4096, 8000)
		put(t, d, s, content(s, 1))
		faulty.SetFaults(func(c vfs.Call) vfs.Fault {
			if c.Op == vfs.OpRead {
				return vfs.Fault{Err: &fs.PathError{Op: "read", Path: c.Path, Err: e}}
			}
			return vfs.Fault{}
		})
		_, err := tryRead(d, s)
		faulty.SetFaults(nil)
		return d, err
	}
	for _, e := range deviceErrors {
		d, err := read(e)
		if !kind.Is(err, kind.Unavailable) || d.Failed() == nil {
			t.Errorf("%v: read error = %v, drive failure = %v", e, err, d.Failed())
		}
		_ = waitClosed(d)
	}
	for _, e := range processErrors {
		d, err := read(e)
		if err == nil || d.Failed() != nil {
			t.Errorf("%v: read error = %v, drive failure = %v", e, err, d.Failed())
		}
		closeDrive(t, d)
	}
}

// A device error can appear at any position in a joined error.
func TestDeviceErrorIsFoundInJoinedErrors(t *testing.T) {
	t.Parallel()
	err := fmt.Errorf("close: %w", errors.Join(syscall.EINVAL, &fs.PathError{Op: "write", Path: "x", Err: syscall.ENODATA}))
	if !IsDeviceError(err) {
		t.Errorf("%v is not treated as a device error", err)
	}
	if IsDeviceError(errors.New("no data available")) {
		t.Error("an error without an errno is treated as a device error")
	}
}

// Badger keeps only the message of an error that it wraps.
func TestDeviceErrorIsFoundInBadgerLogText(t *testing.T) {
	t.Parallel()
	logErrno := func(e syscall.Errno) (err error) {
		l := badgerLogger{slog.New(slog.DiscardHandler), func(why error) { err = why }, &logLimiter{}}
		l.Errorf("error flushing memtable to disk: %v, retrying", fmt.Errorf("while creating table: %s", e.Error()))
		return err
	}
	for _, e := range deviceErrors {
		if logErrno(e) == nil {
			t.Errorf("%v did not take the drive offline", e)
		}
	}
	for _, e := range processErrors {
		if err := logErrno(e); err != nil {
			t.Errorf("%v took the drive offline: %v", e, err)
		}
	}
}
