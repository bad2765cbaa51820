package server

import (
	"cmp"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"holdfast/cluster/operations"
	"holdfast/internal/kind"
)

// unopenedDrives records the most recent error for each data directory whose drive could not be
// opened.
type unopenedDrives struct {
	mu  sync.Mutex
	all map[string]operations.UnopenedDrive
}

const (
	// adviceAutomatic is the advice shown if the node will open the drive automatically once the
	// problem is fixed.
	adviceAutomatic = "Once this is fixed, the node opens the drive automatically"
	// adviceFreeSpace is the advice for a drive whose file system is full.
	adviceFreeSpace = "Free up space on its file system; the node then opens the drive automatically"
	// adviceRetry is the advice for a drive that failed with a transient error.
	adviceRetry = "The node retries automatically. If the error persists, raise the limit on open files or memory"
	// adviceRestart is the advice for a drive that is not retried until the next start.
	adviceRestart = "Restart the node to try again"
)

// retryAdvice returns the advice to show for a drive that could not be opened because of err. It
// returns "" if the node will not retry opening the drive.
func retryAdvice(err error) string {
	switch {
	case kind.Is(err, kind.Full):
		return adviceFreeSpace
	case isRetryable(err):
		return adviceRetry
	}
	return ""
}

// set records why the drive at path is not open.
func (u *unopenedDrives) set(path string, reason error, advice string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		u.all = map[string]operations.UnopenedDrive{}
	}
	path = filepath.Clean(path)
	u.all[path] = operations.UnopenedDrive{Path: path, Reason: reason.Error(), Advice: advice}
}

// remove deletes the entry for path. Once a drive is open, it reports its own status.
func (u *unopenedDrives) remove(path string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.all, filepath.Clean(path))
}

// list returns all entries, sorted by path.
func (u *unopenedDrives) list() []operations.UnopenedDrive {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.SortedFunc(maps.Values(u.all), func(a, b operations.UnopenedDrive) int { return cmp.Compare(a.Path, b.Path) })
}

// recordMissingDrive records why a drive that was missing at startup is still unavailable.
func (s *storage) recordMissingDrive(d dirState) {
	if d.empty {
		s.unopened.set(d.path, errDirEmpty, "If the disk was replaced, restart the node to format it as a new drive. Otherwise, mount the disk or restore the directory")
		return
	}
	s.unopened.set(d.path, d.err, adviceAutomatic)
}

var errDirEmpty = errors.New("its directory is empty")
