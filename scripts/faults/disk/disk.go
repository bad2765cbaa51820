// Package disk has drives whose power can be cut: file systems in files, each on a loop device.
package disk

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"holdfast/scripts/faults/sniff"
)

// Disk is a file system of its own, mounted at Dir.
type Disk struct{ image, Dir string }

// Make makes a file system of so many bytes, which take room only as they are written, and mounts it.
func Make(dir string, bytes int64) (*Disk, error) {
	return Format(dir, bytes, "mkfs.ext4", "-q", "-F", "-m", "0")
}

// Format is like Make, with the command that creates the file system. The image is its last argument.
func Format(dir string, bytes int64, mkfs string, args ...string) (*Disk, error) {
	d := &Disk{image: dir + sniff.Mounted, Dir: dir}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	image, err := os.OpenFile(d.image, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	defer image.Close()
	if err := image.Truncate(bytes); err != nil {
		return nil, err
	}
	if err := run(mkfs, append(args, d.image)...); err != nil {
		return nil, err
	}
	return d, d.mount()
}

func (d *Disk) mount() error { return run("mount", "-o", "loop", d.image, d.Dir) }

func run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("disk: %s: %w: %s", name, err, out)
	}
	return nil
}

// EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH of the kernel's ext4.h; FIFREEZE and FITHAW of its fs.h.
const (
	shutdown   = 0x8004587d
	noLogFlush = 2
	freeze     = 0xc0045877
	thaw       = 0xc0045878
)

// Cut loses everything that was not synced, as a power cut does; whatever is asked of the file system from now on
// answers EIO.
func (d *Disk) Cut() error { return d.control(shutdown, noLogFlush) }

// Hang has whatever is written wait, and who waits cannot even be killed, until GoOn. What is cached is read still.
func (d *Disk) Hang() error { return d.control(freeze, 0) }

// GoOn ends Hang.
func (d *Disk) GoOn() error { return d.control(thaw, 0) }

func (d *Disk) control(request uintptr, flag uint32) error {
	dir, err := os.Open(d.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, dir.Fd(), request, uintptr(unsafe.Pointer(&flag))); errno != 0 {
		return fmt.Errorf("disk: ioctl %#x of %s: %w", request, d.Dir, errno)
	}
	return nil
}

// Flush has the file system keep all that it was given: a drive may do so by itself before its power goes.
func (d *Disk) Flush() error {
	dir, err := os.Open(d.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return fmt.Errorf("disk: flush %s: %w", d.Dir, err)
	}
	return nil
}

// Restore mounts the file system again, as it is after the cut. Nobody may have files open on it.
func (d *Disk) Restore() error {
	if err := run("umount", d.Dir); err != nil {
		return err
	}
	return d.mount()
}
