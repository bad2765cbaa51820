package server

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/cluster/operations"
	"holdfast/cluster/reopen"
	"holdfast/internal/kind"
	"holdfast/internal/quantity"
	"holdfast/meta/replica"
	"holdfast/node/drive"
)

// unopenedDrives records the most recent error for each data directory whose drive could not be
// opened.
type unopenedDrives struct {
	mu  sync.Mutex
	all map[string]operations.UnopenedDrive
	// damage holds the error of each drive whose damaged metadata was kept. A later, unrelated error
	// does not replace it.
	damage map[string]error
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
	// adviceWait is the advice for a drive that is still being opened.
	adviceWait = "The node attaches the drive automatically when it is ready"
	// adviceEmpty is the advice for an empty directory.
	adviceEmpty = "If the disk was replaced, restart the node to format it as a new drive. Otherwise, mount the disk or restore the directory"
	// adviceLapsed is the advice for a drive with a recovery that was put aside.
	adviceLapsed = "Save any objects that you need from it with `holdfast rescue`, and then empty its directory. To continue from this drive instead, start the server without the other drives"
	// adviceKept is the advice for a drive whose damaged metadata could not be set aside.
	adviceKept = "Do not erase the drive. It is rebuilt automatically once its groups are healthy on other drives; if they cannot be, run `holdfast admin revive`"
)

// retryAdvice returns the advice to show for a drive that could not be opened because of err.
func retryAdvice(err error) string {
	switch {
	case errors.Is(err, drive.ErrIndispensable):
		return adviceKept
	case errors.Is(err, replica.ErrLapsedRecovery):
		return adviceLapsed
	case errors.Is(err, errDirEmpty):
		return adviceEmpty
	case errors.Is(err, errNotResponding):
		return adviceWait
	case kind.Is(err, kind.Full):
		return adviceFreeSpace
	case isRetryable(err):
		return adviceRetry
	case reopen.IsPermanent(err):
		return adviceRestart
	}
	return adviceAutomatic
}

// set records why the drive at path is not open.
func (u *unopenedDrives) set(path string, reason error, advice string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		u.all, u.damage = map[string]operations.UnopenedDrive{}, map[string]error{}
	}
	path = filepath.Clean(path)
	u.all[path] = operations.UnopenedDrive{Path: path, Reason: reason.Error(), Advice: advice}
	if errors.Is(reason, drive.ErrIndispensable) {
		u.damage[path] = reason
	}
}

// remove deletes the entry for path. Once a drive is open, it reports its own status.
func (u *unopenedDrives) remove(path string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.all, filepath.Clean(path))
	delete(u.damage, filepath.Clean(path))
}

// list returns all entries, sorted by path.
func (u *unopenedDrives) list() []operations.UnopenedDrive {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.SortedFunc(maps.Values(u.all), func(a, b operations.UnopenedDrive) int { return cmp.Compare(a.Path, b.Path) })
}

// damagedDrives implements replica.Config.DamagedDrives.
func (s *storage) damagedDrives() (found []replica.DriveSources) {
	s.unopened.mu.Lock()
	offline := maps.Clone(s.unopened.damage)
	s.unopened.mu.Unlock()
	add := func(path, text string, online bool) {
		name := s.cfg.Network.Name
		found = append(found, replica.DriveSources{Damaged: strings.TrimPrefix(name+": "+text, ": "), Location: name + ":" + path, Online: online})
	}
	for path, err := range offline {
		add(path, err.Error(), false)
	}
	for _, d := range s.corruptDrives() {
		if path := filepath.Clean(d.Path); offline[path] == nil {
			add(path, path+" is waiting for its repair: "+d.Reason, true)
		}
	}
	return found
}

// setAside implements replica.Config.SetAside.
func (s *storage) setAside(location string) {
	if slices.ContainsFunc(s.damagedDrives(), func(d replica.DriveSources) bool { return d.Location == location }) {
		s.opener.ApproveSetAside(strings.TrimPrefix(location, s.cfg.Network.Name+":"))
	}
}

// progressLogInterval is the time between log messages about a drive that is rebuilding its index.
const progressLogInterval = 30 * time.Second

// newProgressReporter returns a drive.Config.OnProgress function that reports in the status and in
// the log how far the drive at path has got.
func (s *storage) newProgressReporter(path string) func(done, total int64) {
	shown, logged := time.Now(), time.Now()
	return func(done, total int64) {
		if time.Since(shown) < time.Second {
			return
		}
		shown = time.Now()
		read := quantity.FormatBytes(done) + " of " + quantity.FormatBytes(total)
		s.unopened.set(path, fmt.Errorf("it is rebuilding its shard index (%s read)", read), adviceWait)
		if time.Since(logged) >= progressLogInterval {
			logged = shown
			s.cfg.Logger.Info("rebuilding the shard index of a drive", "path", path, "read", read)
		}
	}
}

var errDirEmpty = errors.New("its directory is empty")
