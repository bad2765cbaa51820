package harddisk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// Set mounts and controls the disks that another process serves with Serve.
type Set struct {
	// Dir is the directory that was passed to Serve.
	Dir string
	// Mounts lists the mount points of the disks that Format has prepared.
	Mounts []string
}

// Format erases all disks, and mounts a new XFS file system on each of the first n. It leaves the
// disks in fast mode.
func (s *Set) Format(ctx context.Context, n int) error {
	if err := errors.Join(s.Unmount(), s.send(commandErase)); err != nil {
		return err
	}
	var group errgroup.Group
	for i := range n {
		mountPoint := filepath.Join(s.Dir, fmt.Sprint("mnt", i+1))
		s.Mounts = append(s.Mounts, mountPoint)
		group.Go(func() error { return formatAndMount(ctx, imagePath(s.Dir, i), mountPoint) })
	}
	return group.Wait()
}

func formatAndMount(ctx context.Context, image, mountPoint string) (err error) {
	// The commands are not canceled, because an interrupted losetup could leak its device.
	run := func(name string, args ...string) (string, error) {
		out, err := exec.CommandContext(context.WithoutCancel(ctx), name, args...).CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("harddisk: %s: %w: %s", name, err, out)
		}
		return strings.TrimSpace(string(out)), nil
	}
	device, err := run("losetup", "--find", "--show", "--direct-io=on", image)
	if err != nil {
		return err
	}
	defer func() { // A mounted device is detached when it is unmounted.
		_, detachErr := run("losetup", "--detach", device)
		err = errors.Join(err, detachErr)
	}()
	if err := os.WriteFile(filepath.Join("/sys/block", filepath.Base(device), "queue/rotational"), []byte("1"), 0); err != nil {
		return err
	}
	if _, err := run("mkfs.xfs", "-q", "-f", "-K", device); err != nil {
		return err
	}
	if err := os.MkdirAll(mountPoint, 0o700); err != nil {
		return err
	}
	return os.NewSyscallError("mount", syscall.Mount(device, mountPoint, "xfs", syscall.MS_NOATIME, ""))
}

// Unmount switches to fast mode and unmounts all disks.
func (s *Set) Unmount() error {
	err := s.SetSlow(false)
	for _, m := range s.Mounts {
		err = errors.Join(err, os.NewSyscallError("unmount", syscall.Unmount(m, 0)))
	}
	s.Mounts = nil
	return err
}

// SetSlow switches between slow and fast mode. In slow mode, operations take as long as the model
// specifies. In fast mode, which is meant for setup, they are counted but not delayed.
func (s *Set) SetSlow(slow bool) error {
	if slow {
		return s.send(commandSlow)
	}
	return s.send(commandFast)
}

// Sync writes the kernel's dirty pages to the disks.
func (s *Set) Sync() error {
	for _, m := range s.Mounts {
		f, err := os.Open(m)
		if err != nil {
			return err
		}
		if err := errors.Join(unix.Syncfs(int(f.Fd())), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// Counts returns the I/O statistics of all disks, accumulated since Serve was called.
func (s *Set) Counts() (c Counts, err error) {
	text, err := os.ReadFile(filepath.Join(s.Dir, "fuse", controlName))
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	return c, err
}

func (s *Set) send(command string) error {
	f, err := os.OpenFile(filepath.Join(s.Dir, "fuse", controlName), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(command)
	return errors.Join(err, f.Close())
}
