package drive

import (
	"sync/atomic"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
)

func TestUseDirectoryLeavesTwiceTheReserveFree(t *testing.T) {
	var free atomic.Int64
	d := openForSpeedTest(t, &free, nil)
	free.Store(2*d.space.reserve + 1000)
	d.space.invalidate()
	for size, fits := range map[int64]bool{0: true, 1000: true, 1001: false} {
		called := false
		err := d.UseDirectory(size, func(vfs.FS, string) error { called = true; return nil })
		if called != fits || kind.Is(err, kind.Full) == fits {
			t.Errorf("%d bytes: called = %v, error = %v", size, called, err)
		}
	}
}
