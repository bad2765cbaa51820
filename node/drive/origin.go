package drive

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/vfs"
	"holdfast/node/drive/log"
)

const (
	// OriginName is the name of the file that distinguishes a drive from a file-by-file copy of it.
	OriginName     = "origin.json"
	maxOriginBytes = 4 << 10
	// maxOriginWriteTime is the longest expected time between the creation of the origin file and its
	// last change.
	maxOriginWriteTime = 5 * time.Second
)

// origin is the content of the origin file.
type origin struct {
	// File identifies the origin file itself. A copy of the file has a different identity.
	File    fileIdentity `json:"file"`
	Running bool         `json:"running"`
	// Lock identifies the lock file, which is open while the drive runs.
	Lock fileIdentity `json:"lock,omitzero"`
	// HeldSince is set during a backup hold, even after an interruption; see MarkHeld.
	HeldSince time.Time `json:"held_since,omitzero"`
	// Restore is set from RestoreHold until the next Open. Restored is set if Open has left the drive with
	// no metadata except the backups of the hold.
	Restore  bool `json:"restore,omitempty"`
	Restored bool `json:"restored,omitempty"`
	// IgnoreFrom and IgnoreTo delimit the part of the shard log whose deletions do not apply; see
	// ignoreLaterDeletions.
	IgnoreFrom log.Pos `json:"ignore_from,omitzero"`
	IgnoreTo   log.Pos `json:"ignore_to,omitzero"`
	// Logs holds the end of each log that is not empty, by the name of its directory.
	Logs map[string]log.Pos `json:"logs,omitempty"`
	// Copied is set from the repair of a live copy until MarkInService. CopyHeldSince is the HeldSince
	// of the original.
	Copied        bool      `json:"copied,omitempty"`
	CopyHeldSince time.Time `json:"copy_held_since,omitzero"`
}

// fileIdentity holds the attributes that no program can copy. Times are in Unix nanoseconds. A field
// is 0 if it is unknown.
type fileIdentity struct {
	Inode   uint64 `json:"inode"`
	Born    int64  `json:"born"`
	Changed int64  `json:"changed"`
}

// isCopyOf reports whether f is a different file from original. It requires two signs, because some
// file systems renumber inodes or emulate birth times, and chown updates the change time.
func (f fileIdentity) isCopyOf(original fileIdentity) bool {
	if f.Inode == 0 || original.Inode == 0 {
		return false
	}
	renumbered, changed := f.Inode != original.Inode, time.Duration(f.Changed-original.Changed).Abs() > maxOriginWriteTime
	if f.Born == 0 || original.Born == 0 {
		return renumbered && changed
	}
	return f.Born != original.Born && (renumbered || changed)
}

// originFile holds the current content of the origin file.
type originFile struct {
	writing   sync.Mutex
	heldSince atomic.Pointer[time.Time] // argument of the latest MarkHeld, which can overtake a stalled one
	atomic.Pointer[origin]
}

// loadOrigin reads the origin file, and reports whether the drive has been copied since the file was
// written. A drive whose file is missing or invalid counts as an original.
func (d *Drive) loadOrigin() (o origin, isCopy bool, err error) {
	b, err := vfs.ReadFile(d.cfg.FS, d.path(OriginName), maxOriginBytes)
	if isTransientError(err) {
		return o, false, fmt.Errorf("drive: read %s: %w", d.path(OriginName), err)
	}
	if json.Unmarshal(b, &o) != nil {
		o = origin{}
	}
	d.origin.Store(&o)
	if !identifyFile(d.path(OriginName)).isCopyOf(o.File) {
		return o, false, nil
	}
	if lock := identifyFile(d.path(lockName)); !o.Running || !o.HeldSince.IsZero() || lock.Inode != o.Lock.Inode || lock.Born != o.Lock.Born {
		return o, true, nil
	}
	// A program that moves closed files between tiers replaces the origin file, but not the lock file. So
	// does rsync if it restores a copy over its original, but that leaves traces of a later run.
	later, _, err := log.FindDetachedSegments(d.logConfig(shardsName), o.Logs[shardsName].Segment)
	_, noMarker := d.cfg.FS.Stat(d.path(cleanName))
	return o, len(later) > 0 || noMarker == nil, err
}

// updateOrigin durably replaces the origin file. If that fails, it removes the outdated file.
func (d *Drive) updateOrigin(change func(*origin)) error {
	d.origin.writing.Lock()
	defer d.origin.writing.Unlock()
	o := *d.origin.Load()
	change(&o)
	o.Logs = d.logEnds()
	err := d.writeOrigin(o)
	if err != nil {
		if err := d.removeDurably(OriginName); err != nil {
			return err
		}
	}
	// A full drive must still open, even if it loses the mark of an interrupted hold.
	if d.origin.Store(&o); err == nil || vfs.IsFull(err) && (o.HeldSince.IsZero() || d.interrupted.Load() && !o.Restore) {
		return nil
	}
	return fmt.Errorf("drive: write %s: %w", d.path(OriginName), err)
}

func (d *Drive) writeOrigin(o origin) error {
	next := d.path(OriginName + ".new") // writeFile fills and renames this file
	f, err := d.cfg.FS.OpenFile(next, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	o.File, o.Lock = identifyFile(next), identifyFile(d.path(lockName))
	b, err := json.Marshal(o)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return d.writeFile(OriginName, b)
}

// removeDurably removes a file from the drive's directory, if it exists.
func (d *Drive) removeDurably(name string) error {
	err := d.cfg.FS.Remove(d.path(name))
	if err == nil {
		err = d.cfg.FS.SyncDir(d.cfg.Path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("drive: remove %s: %w", d.path(name), err)
	}
	return nil
}

// logEnds returns the value for origin.Logs. For a Raft log that is not open, it keeps the recorded end.
func (d *Drive) logEnds() map[string]log.Pos {
	d.raftMu.Lock()
	defer d.raftMu.Unlock()
	ends := map[string]log.Pos{shardsName: d.shard.End(), raftName: d.origin.Load().Logs[raftName]}
	if d.raft != nil {
		ends[raftName] = d.raft.End()
	}
	maps.DeleteFunc(ends, func(_ string, end log.Pos) bool { return end.IsZero() })
	return ends
}

// MarkHeld records that every group has a metadata backup that is not older than since, and that the
// drive keeps the shards that these backups reference. The zero time removes the mark, and so does a
// clean shutdown. If Open finds the mark, the hold continues; see InterruptedHold.
func (d *Drive) MarkHeld(since time.Time) error {
	d.origin.heldSince.Store(&since)
	return d.changeOrigin(func(o *origin) { o.HeldSince, o.Restored = *d.origin.heldSince.Load(), false })
}

// changeOrigin is updateOrigin for an open drive.
func (d *Drive) changeOrigin(change func(*origin)) error {
	return d.inOwnDirectory(func() error { return d.classifyError(d.updateOrigin(change)) })
}

// LiveCopy reports whether the drive was copied from a running server, and has not been in service
// since. heldSince is the time passed to MarkHeld on the original, if any.
func (d *Drive) LiveCopy() (heldSince time.Time, isLiveCopy bool) {
	o := d.origin.Load()
	return o.CopyHeldSince, o.Copied
}

// MarkInService records that the drive's server has become ready. The drive then no longer counts as
// a live copy.
func (d *Drive) MarkInService() error {
	if o := d.origin.Load(); !o.Copied && len(o.Logs) == len(d.logEnds()) {
		return nil
	}
	return d.changeOrigin(func(o *origin) { o.Copied, o.CopyHeldSince = false, time.Time{} })
}
