package drive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"holdfast/internal/beat"
	"holdfast/internal/kind"
)

// presentEvery is how often a drive checks that its directory is still in place.
const presentEvery = 2 * time.Second

// presence tells the directory of an open drive from any other at the same path. Open files outlive their names, so a drive
// whose directory was deleted, replaced or unmounted would go on taking shards that no later start finds.
type presence struct {
	device uint64      // of the directory; 0 if the file system does not tell
	lock   fs.FileInfo // of the lock file, which is held open: its inode number is not given to another file
}

// rememberPlace remembers where the drive is.
func (d *Drive) rememberPlace() error {
	info, err := d.cfg.FS.Stat(d.cfg.Path)
	if err == nil {
		d.presence.device = deviceOf(info)
		d.presence.lock, err = d.cfg.FS.Stat(filepath.Join(d.cfg.Path, lockName))
	}
	if err != nil {
		return fmt.Errorf("drive: stat %s: %w", d.cfg.Path, err)
	}
	return nil
}

func deviceOf(info fs.FileInfo) uint64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(stat.Dev) //nolint:unconvert // it is an int32 on some systems
	}
	return 0
}

// watchPresence takes the drive out when its directory is not in place any more. It has a goroutine of its own, because a
// check waits for as long as the disk hangs.
func (d *Drive) watchPresence() {
	for {
		select {
		case <-time.After(beat.In(presentEvery)):
		case <-d.wentOut:
			return
		case <-d.ended:
			return
		}
		d.checkPresence()
	}
}

func (d *Drive) checkPresence() {
	if d.Failed() == nil {
		d.Fail(d.displaced())
	}
	if d.Failed() == nil {
		d.checkRaftLog()
	}
}

// checkRaftLog tells once of a raft log whose files were deleted: the votes and entries in it would be gone with the next crash.
func (d *Drive) checkRaftLog() {
	d.raftMu.Lock()
	l := d.raft
	d.raftMu.Unlock()
	if l == nil {
		return
	}
	if err := l.Deleted(); err != nil && d.raftDamaged.CompareAndSwap(false, true) {
		d.reportRaftLog(kind.Wrap(kind.Damaged, err, "drive: raft log of %s", d.cfg.Path))
	}
}

// displaced says why the drive's directory is not the one that was opened, or nil. Each check looks the path up again.
func (d *Drive) displaced() error {
	got, err := ReadIdentity(d.cfg.FS, d.cfg.Path)
	switch {
	case errors.Is(err, ErrNotFormatted):
		return fmt.Errorf("the files of the drive are gone: %s was deleted, emptied or unmounted", d.cfg.Path)
	case ofProcess(err):
		return nil
	case err != nil:
		return fmt.Errorf("the identity of the drive cannot be read any more: %w", err)
	case got.Drive != d.identity.Drive || got.Cluster != d.identity.Cluster:
		return fmt.Errorf("%s holds another drive now (%s of cluster %s)", d.cfg.Path, got.Drive, got.Cluster)
	}
	info, err := d.cfg.FS.Stat(d.cfg.Path)
	if err == nil && deviceOf(info) != d.presence.device {
		return fmt.Errorf("%s is on another file system now: it was unmounted, or another one was mounted over it", d.cfg.Path)
	}
	// A lock that was deleted by hand is no harm while nobody else has made a new one.
	lock, err := d.cfg.FS.Stat(filepath.Join(d.cfg.Path, lockName))
	if err == nil && os.SameFile(d.presence.lock, d.presence.lock) && !os.SameFile(d.presence.lock, lock) {
		return fmt.Errorf("%s was replaced by a copy, or another process uses it", d.cfg.Path)
	}
	return nil
}
