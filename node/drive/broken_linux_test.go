package drive

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"syscall"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/slowtest"
	"holdfast/internal/vfs"
	"holdfast/internal/vfs/vfstest"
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
func TestDeviceErrorsTakeTheDriveOut(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	read := func(e syscall.Errno) (*Drive, error) {
		faulty := vfs.NewFaulty(vfs.OS{}, nil)
		cfg := config(vfstest.MemoryDir(t))
		cfg.FS = faulty
		d := open(t, cfg)
		s := spec(1, 4096, 8000)
		put(t, d, s, content(s, 1))
		faulty.Decide(func(c vfs.Call) vfs.Fault {
			if c.Op == vfs.OpRead {
				return vfs.Fault{Err: &fs.PathError{Op: "read", Path: c.Path, Err: e}}
			}
			return vfs.Fault{}
		})
		_, err := tryRead(d, s)
		faulty.Decide(nil)
		return d, err
	}
	for _, e := range deviceErrors {
		d, err := read(e)
		if !kind.Is(err, kind.Unavailable) || d.Failed() == nil {
			t.Errorf("%v: read error = %v, drive failure = %v", e, err, d.Failed())
		}
		_ = d.Close()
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
func TestDeviceErrorsHideInNoJoin(t *testing.T) {
	t.Parallel()
	err := fmt.Errorf("close: %w", errors.Join(syscall.EINVAL, &fs.PathError{Op: "write", Path: "x", Err: syscall.ENODATA}))
	if !Broken(err) {
		t.Errorf("%v is not treated as a device error", err)
	}
	if Broken(errors.New("no data available")) {
		t.Error("an error without an errno is treated as a device error")
	}
}

// Badger keeps only the message of an error that it wraps.
func TestDatabaseTellsDeviceErrorsAsText(t *testing.T) {
	t.Parallel()
	told := func(e syscall.Errno) (err error) {
		l := badgerLogger{slog.New(slog.DiscardHandler), func(why error) { err = why }, &complaints{}}
		l.Errorf("error flushing memtable to disk: %v, retrying", fmt.Errorf("while creating table: %s", e.Error()))
		return err
	}
	for _, e := range deviceErrors {
		if told(e) == nil {
			t.Errorf("%v did not take the drive offline", e)
		}
	}
	for _, e := range processErrors {
		if err := told(e); err != nil {
			t.Errorf("%v took the drive offline: %v", e, err)
		}
	}
}
