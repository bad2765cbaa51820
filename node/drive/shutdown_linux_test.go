package drive

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/vfs"
)

// If ext4 shuts down during an fdatasync of preallocated space, the call can succeed although the
// data is lost. Log segments are written in this way.
func TestSyncedDataSurvivesFileSystemShutdown(t *testing.T) {
	slowtest.Integration(t)
	const rounds, delays = 200, 40 // about one round in 50 hits the critical step
	data := bytes.Repeat([]byte{0xa5}, 1<<20)
	size := int64(len(data))
	loop := newLoopFS(t)
	path := filepath.Join(loop.dir, "segment")
	loop.mount(t)
	for round := range rounds {
		f, err := vfs.OS{}.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
		if err == nil {
			err = errors.Join(f.Allocate(0, size), f.Truncate(size), f.Sync(), vfs.OS{}.SyncDir(loop.dir))
		}
		if err == nil {
			_, err = f.WriteAt(data, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		result := make(chan error)
		go func() {
			result <- nil
			result <- f.Sync()
		}()
		<-result
		for start := time.Now(); time.Since(start) < time.Duration(round%delays)*25*time.Microsecond; {
			runtime.Gosched() // time.Sleep is too coarse to interrupt the sync at different steps
		}
		loop.cutPower(t)
		syncErr := <-result
		f.Close()
		loop.unmount(t)
		loop.mount(t)
		if got, err := os.ReadFile(path); syncErr == nil && !bytes.Equal(got, data) {
			t.Errorf("round %d: the sync succeeded, but the data is lost (read error: %v)", round, err)
		}
	}
	loop.unmount(t)
}
