package disk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"holdfast/internal/vfs"
	"holdfast/scripts/faults/sniff"
)

const (
	// deviceBytes is the size of each disk of an Array. The images are sparse.
	deviceBytes = 2 << 30
	// SectorBytes is the size of a sector, and of a file system block.
	SectorBytes = 4096
	// maxAttachAttempts limits the retries when other processes claim the free loop device first.
	maxAttachAttempts = 20
)

// Array is a set of file systems on block devices that fail on request. Each is a loop device whose
// image is served through FUSE. An Array and its disks are not safe for concurrent use.
//
// The FUSE server is a separate process, in a mount namespace without these file systems. Otherwise
// a killed test could wait forever for its own server while the kernel unmounts them.
type Array struct {
	Disks     []*Faulty
	server    *exec.Cmd
	commands  io.WriteCloser
	responses io.Reader
}

// Faulty is a disk of an Array.
type Faulty struct {
	// Dir is the mount point, and FileSystem is "ext4" or "xfs".
	Dir, FileSystem string

	array   *Array
	index   int
	loop    *os.File // the kernel detaches the device when it is closed and unmounted
	mounted bool
}

// ProbeArray returns an error if this machine cannot create an Array.
func ProbeArray() error {
	_, ext4 := exec.LookPath("mkfs.ext4")
	_, xfs := exec.LookPath("mkfs.xfs")
	return errors.Join(ext4, xfs, unix.Access("/dev/fuse", unix.W_OK), unix.Access("/dev/loop-control", unix.W_OK))
}

// NewArray formats and mounts the disks. It creates the FUSE mount point in dir.
func NewArray(dir string, disks []*Faulty) (*Array, error) {
	a, mountPoint := &Array{Disks: disks}, filepath.Join(dir, "fuse")
	args := []string{ServerSubcommand, mountPoint}
	for i, d := range disks {
		d.array, d.index, args = a, i, append(args, d.Image())
		if err := d.format(); err != nil {
			return nil, err
		}
	}
	if err := os.Mkdir(mountPoint, 0o700); err != nil {
		return nil, err
	}
	if err := a.startServer(args); err != nil {
		return nil, err
	}
	for i, d := range disks {
		_, err := d.Hits() // waits until the server is ready
		if err == nil {
			d.loop, err = attachLoop(fmt.Sprintf("/proc/%d/root%s/%d", a.server.Process.Pid, mountPoint, i))
		}
		if err == nil {
			err = d.Remount()
		}
		if err != nil {
			return nil, errors.Join(err, a.Close())
		}
	}
	return a, nil
}

func (a *Array) startServer(args []string) (err error) {
	a.server = exec.Command("/proc/self/exe", args...)
	a.server.Stderr = os.Stderr
	a.server.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	if a.commands, err = a.server.StdinPipe(); err != nil {
		return err
	}
	if a.responses, err = a.server.StdoutPipe(); err != nil {
		return err
	}
	return a.server.Start()
}

// attachLoop returns a loop device for a file. losetup cannot be used, because it resolves the path
// in its own mount namespace.
func attachLoop(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return nil, err
	}
	defer control.Close()
	config := &unix.LoopConfig{Fd: uint32(file.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	for attempt := 1; ; attempt++ {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("disk: find a free loop device: %w", err)
		}
		loop, err := os.OpenFile(fmt.Sprint("/dev/loop", n), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		if err = unix.IoctlLoopConfigure(int(loop.Fd()), config); err == nil {
			return loop, nil
		}
		loop.Close()
		if err != unix.EBUSY || attempt == maxAttachAttempts {
			return nil, fmt.Errorf("disk: attach %s: %w", loop.Name(), err)
		}
	}
}

// Close unmounts the disks and stops the server. No files may be open on the disks.
func (a *Array) Close() (err error) {
	for _, d := range a.Disks {
		if d.loop != nil {
			err = errors.Join(err, d.Set(Fault{}), d.unmount(), d.loop.Close())
		}
	}
	return errors.Join(err, a.commands.Close(), a.server.Wait())
}

// Image returns the path of the file that holds the disk's contents.
func (d *Faulty) Image() string { return d.Dir + sniff.ImageSuffix }

func (d *Faulty) format() error {
	if err := createImage(d.Dir, deviceBytes); err != nil {
		return err
	}
	if d.FileSystem == "xfs" {
		return run("mkfs.xfs", "-q", d.Image())
	}
	return run("mkfs.ext4", "-q", "-F", "-b", fmt.Sprint(SectorBytes), "-E", "lazy_itable_init=0", d.Image())
}

func (d *Faulty) unmount() error {
	if !d.mounted {
		return nil
	}
	d.mounted = false
	return run("umount", d.Dir)
}

// Remount mounts the file system again, without running fsck. No files may be open on it.
func (d *Faulty) Remount() error {
	if err := d.unmount(); err != nil {
		return err
	}
	// The device stays open, so its cache would otherwise outlive the mount.
	if err := unix.IoctlSetInt(int(d.loop.Fd()), unix.BLKFLSBUF, 0); err != nil {
		return fmt.Errorf("disk: flush %s: %w", d.loop.Name(), err)
	}
	err := run("mount", "-t", d.FileSystem, "-o", "noatime", d.loop.Name(), d.Dir)
	d.mounted = err == nil
	return err
}

// IsShutDown reports whether the file system rejects writes. The device must accept writes.
func (d *Faulty) IsShutDown() bool {
	for range 2 { // the first attempt can report an earlier error
		if vfs.Probe(vfs.OS{}, d.Dir) == nil {
			return false
		}
	}
	return true
}

// Set replaces the disk's fault.
func (d *Faulty) Set(fault Fault) error {
	_, err := d.send(&fault)
	return err
}

// Hits returns the number of requests that have failed or stalled so far.
func (d *Faulty) Hits() (int, error) { return d.send(nil) }

func (d *Faulty) send(fault *Fault) (hits int, err error) {
	if err = json.NewEncoder(d.array.commands).Encode(command{d.index, fault}); err == nil {
		_, err = fmt.Fscanln(d.array.responses, &hits)
	}
	if err != nil {
		return 0, fmt.Errorf("disk: the FUSE server of %s does not respond: %w", d.Dir, err)
	}
	return hits, nil
}
