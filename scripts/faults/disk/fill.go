package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// fillerName is the name of the file that Fill creates next to the drive directory. The file
// simulates unrelated data on the same file system.
const fillerName = "filler"

const (
	// Fill starts with allocations of maxFillChunk bytes and halves the size as space runs out,
	// down to minFillChunk, which is one file system block.
	maxFillChunk, minFillChunk = 1 << 30, 4096
)

// Fill allocates all free space on the file system. Call it again to claim space that has been
// freed since.
func (d *Disk) Fill() error {
	f, err := os.OpenFile(filepath.Join(d.Dir, fillerName), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("disk: fill %s: %w", d.Dir, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	end := info.Size()
	for n := int64(maxFillChunk); n >= minFillChunk; {
		err := unix.Fallocate(int(f.Fd()), 0, end, n)
		switch {
		case err == nil:
			end += n
		case errors.Is(err, unix.ENOSPC):
			n /= 2
		case !errors.Is(err, unix.EINTR):
			return fmt.Errorf("disk: fill %s: %w", d.Dir, err)
		}
	}
	return nil
}

// Free releases the space allocated by Fill.
func (d *Disk) Free() error { return os.Remove(filepath.Join(d.Dir, fillerName)) }
