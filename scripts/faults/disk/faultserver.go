package disk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// ServerSubcommand is the argument with which NewArray starts this program. The program must then
// call Serve with the remaining arguments.
const ServerSubcommand = "serve-disks"

// Fault describes how a block device fails. The zero value is a healthy device. No fault changes
// the stored bytes.
type Fault struct {
	// Stall delays all requests until this much time has passed, or until the fault is replaced. The
	// other fields apply afterwards.
	Stall                 time.Duration
	FailReads, FailWrites bool
	// Unreadable lists the byte offsets of bad sectors. As on a real disk, a write remaps the sector.
	Unreadable []int64
	// Unwritable lists the byte offsets of sectors that cannot be written.
	Unwritable []int64
}

// A command replaces the fault of a device, unless Fault is nil. The response is the number of the
// device's requests that have failed or stalled so far.
type command struct {
	Device int
	Fault  *Fault
}

// Serve mounts a FUSE file system at args[0] that contains the image files args[1:], named by their
// index. It executes the commands on standard input until that is closed.
func Serve(args []string) error {
	if len(args) < 2 {
		return errors.New("disk: a mount point and at least one image are required")
	}
	var devices []*device
	for _, path := range args[1:] {
		image, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		devices = append(devices, &device{image: image})
	}
	root := &fs.Inode{}
	_, err := fs.Mount(args[0], root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, DisableSplice: true, DisableXAttrs: true},
		OnAdd: func(ctx context.Context) {
			for i, d := range devices {
				root.AddChild(strconv.Itoa(i), root.NewPersistentInode(ctx, d, fs.StableAttr{}), false)
			}
		},
	})
	if err != nil {
		return fmt.Errorf("disk: mount %s (requires root and /dev/fuse): %w", args[0], err)
	}
	for in := json.NewDecoder(os.Stdin); ; {
		var c command
		if err := in.Decode(&c); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		fmt.Println(devices[c.Device].update(c.Fault))
	}
}

// device is the FUSE file behind one loop device.
type device struct {
	fs.Inode
	image *os.File

	mu    sync.Mutex
	fault Fault
	since time.Time // when fault was set
	hits  int
}

func (d *device) update(fault *Fault) (hits int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if fault != nil {
		d.fault, d.since = *fault, time.Now()
	}
	return d.hits
}

// admit applies the fault to a request for n bytes at off.
func (d *device) admit(isWrite bool, off int64, n int) syscall.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.since) < d.fault.Stall {
		d.hits++
	}
	for time.Since(d.since) < d.fault.Stall {
		d.mu.Unlock()
		time.Sleep(10 * time.Millisecond)
		d.mu.Lock()
	}
	covered := func(sector int64) bool { return off <= sector && sector < off+int64(n) }
	failAll, sectors := d.fault.FailReads, d.fault.Unreadable
	if isWrite {
		failAll, sectors = d.fault.FailWrites, d.fault.Unwritable
	}
	if failAll || slices.ContainsFunc(sectors, covered) {
		d.hits++
		return syscall.EIO
	}
	if isWrite {
		d.fault.Unreadable = slices.DeleteFunc(d.fault.Unreadable, covered)
	}
	return 0
}

func (d *device) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, deviceBytes
	return 0
}

func (d *device) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (d *device) Read(_ context.Context, _ fs.FileHandle, dst []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	if errno := d.admit(false, off, len(dst)); errno != 0 {
		return nil, errno
	}
	return fuse.ReadResultFd(d.image.Fd(), off, len(dst)), 0
}

func (d *device) Write(_ context.Context, _ fs.FileHandle, data []byte, off int64) (uint32, syscall.Errno) {
	if errno := d.admit(true, off, len(data)); errno != 0 {
		return 0, errno
	}
	n, err := d.image.WriteAt(data, off)
	return uint32(n), fs.ToErrno(err)
}

func (d *device) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	return d.admit(true, 0, 0)
}
