package harddisk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	// diskBytes is the size of each disk. The images are sparse.
	diskBytes = 16 << 30
	// controlName is the file through which a Set sends commands and reads the counts.
	controlName = "control"
)

// Commands that can be written to the control file.
const (
	commandFast  = "fast"  // complete operations immediately, but still count them
	commandSlow  = "slow"  // delay operations as the model specifies
	commandErase = "erase" // discard the contents of all disks
)

func imagePath(dir string, disk int) string {
	return filepath.Join(dir, "fuse", fmt.Sprint("disk", disk+1))
}

// Serve serves n disks in dir until stop is called. It requires root. The disks must be used
// through a Set in another process, because a process that exits while it waits for its own FUSE
// server can never be reaped.
func Serve(dir string, n int) (stop func() error, err error) {
	mountPoint := filepath.Join(dir, "fuse")
	if err := os.MkdirAll(mountPoint, 0o700); err != nil {
		return nil, err
	}
	root, control := &fs.Inode{}, &controlFile{}
	for range n {
		image, err := os.CreateTemp(dir, "image")
		if err != nil {
			return nil, err
		}
		if err := errors.Join(os.Remove(image.Name()), image.Truncate(diskBytes)); err != nil {
			return nil, err
		}
		// Use direct I/O, because caching the image would double the kernel's work and take CPU
		// time from the servers. go-fuse aligns its buffers as required. Errors are ignored, since
		// some file systems do not support direct I/O.
		_, _ = unix.FcntlInt(image.Fd(), unix.F_SETFL, unix.O_DIRECT)
		control.disks = append(control.disks, &diskFile{image: image, slow: &control.slow})
	}
	server, err := fs.Mount(mountPoint, root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMount: true, DisableSplice: true, MaxWrite: 1 << 20, MaxBackground: 256},
		OnAdd: func(ctx context.Context) {
			for i, d := range control.disks {
				root.AddChild(filepath.Base(imagePath(dir, i)), root.NewPersistentInode(ctx, d, fs.StableAttr{}), false)
			}
			root.AddChild(controlName, root.NewPersistentInode(ctx, control, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return nil, fmt.Errorf("harddisk: mount %s (requires root and /dev/fuse): %w", mountPoint, err)
	}
	return func() (err error) {
		control.slow.Store(false)
		// The kernel detaches the loop devices asynchronously after their last unmount.
		for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Millisecond) {
			if err = syscall.Unmount(mountPoint, 0); err == nil {
				server.Wait()
				return nil
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("harddisk: unmount %s: %w", mountPoint, err)
			}
		}
	}, nil
}

// diskFile is the FUSE file of one disk.
type diskFile struct {
	fs.Inode
	image *os.File
	slow  *atomic.Bool

	mu     sync.Mutex
	model  model
	idleAt time.Time // when the head will have finished all queued operations
}

// schedule applies an operation to the model and returns its simulated completion time. Operations
// that need the disk head are serialized. The caller performs the real I/O on the image while it
// waits for that time.
func (d *diskFile) schedule(operation func(*model) (cost time.Duration, needsHead bool)) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	cost, needsHead := operation(&d.model)
	now := time.Now()
	if !needsHead || !d.slow.Load() {
		return now
	}
	d.idleAt = now.Add(max(0, d.idleAt.Sub(now)) + cost)
	return d.idleAt
}

func sleepUntil(t time.Time) { time.Sleep(time.Until(t)) }

func (d *diskFile) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, diskBytes
	return 0
}

func (d *diskFile) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (d *diskFile) Read(_ context.Context, _ fs.FileHandle, dst []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	defer sleepUntil(d.schedule(func(m *model) (time.Duration, bool) { return m.read(off, int64(len(dst))), true }))
	if _, err := d.image.ReadAt(dst, off); err != nil {
		return nil, syscall.EIO
	}
	return fuse.ReadResultData(dst), 0
}

func (d *diskFile) Write(_ context.Context, _ fs.FileHandle, data []byte, off int64) (uint32, syscall.Errno) {
	defer sleepUntil(d.schedule(func(m *model) (time.Duration, bool) {
		cost := m.write(off, int64(len(data)))
		return cost, cost > 0
	}))
	if _, err := d.image.WriteAt(data, off); err != nil {
		return 0, syscall.EIO
	}
	return uint32(len(data)), 0
}

func (d *diskFile) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	sleepUntil(d.schedule(func(m *model) (time.Duration, bool) { return m.flush(), true }))
	return 0
}

// controlFile is the FUSE file that accepts commands. Reading it returns the total Counts of all
// disks as JSON.
type controlFile struct {
	fs.Inode
	disks []*diskFile
	slow  atomic.Bool
}

func (c *controlFile) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (c *controlFile) Read(_ context.Context, _ fs.FileHandle, _ []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	if off > 0 {
		return fuse.ReadResultData(nil), 0
	}
	var total Counts
	for _, d := range c.disks {
		d.mu.Lock()
		total = total.add(d.model.counts)
		d.mu.Unlock()
	}
	text, err := json.Marshal(total)
	return fuse.ReadResultData(text), fs.ToErrno(err)
}

func (c *controlFile) Write(_ context.Context, _ fs.FileHandle, data []byte, _ int64) (uint32, syscall.Errno) {
	switch command := string(data); command {
	case commandFast, commandSlow:
		c.slow.Store(command == commandSlow)
	case commandErase:
		for _, d := range c.disks {
			if err := errors.Join(d.image.Truncate(0), d.image.Truncate(diskBytes)); err != nil {
				return 0, syscall.EIO
			}
		}
	default:
		return 0, syscall.EINVAL
	}
	return uint32(len(data)), 0
}
