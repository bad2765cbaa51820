package metabackup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/internal/id"
	"holdfast/internal/vfs"
	"holdfast/meta/backup"
	"holdfast/meta/raftgroup"
)

const (
	// scanTimeout is how long a node waits for a drive to list its backups.
	scanTimeout = 5 * time.Second
	// abandonedAfter is the time without a write after which a temporary file is deleted.
	abandonedAfter = 2 * stallTimeout
)

var errDriveHung = errors.New("the drive is not responding")

// localDrive holds the state of the backup directory of a local drive.
type localDrive struct {
	// busy is held during an operation, so a hung drive blocks only one goroutine.
	busy chan struct{}
	// deadline is when the running operation counts as hung, or nil if none is running.
	deadline atomic.Pointer[time.Time]
	listing  atomic.Pointer[listing]

	verifying atomic.Bool
	verified  atomic.Pointer[map[string]verification] // by path
}

// listing is the result of a scan.
type listing struct {
	files  []backup.File
	copies []Copy // the files of this cluster, unless their verification failed
	err    error
}

func (d *localDrive) isHung() bool {
	deadline := d.deadline.Load()
	return deadline != nil && !time.Now().Before(*deadline)
}

func (j *Job) localDrive(drive id.Drive) *localDrive {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.drives[drive] == nil {
		j.drives[drive] = &localDrive{busy: make(chan struct{}, 1)}
	}
	return j.drives[drive]
}

// useDrive runs an operation on a local drive, and abandons it when ctx is done.
func (j *Job) useDrive(ctx context.Context, driveID id.Drive, newBytes int, use func(vfs.FS, string) error) error {
	drive, ok := j.cfg.Drive(driveID)
	if !ok {
		return errors.New("the drive is not in service")
	}
	d := j.localDrive(driveID)
	if d.isHung() {
		return errDriveHung
	}
	select {
	case d.busy <- struct{}{}:
	case <-ctx.Done():
		return errDriveHung
	}
	d.deadline.Store(new(time.Now().Add(driveTimeout)))
	done := make(chan error, 1)
	go func() {
		done <- drive.UseDirectory(int64(newBytes), use)
		d.deadline.Store(nil)
		<-d.busy
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return errDriveHung
	}
}

// changeFile runs a call that modifies a local backup.
func (j *Job) changeFile(ctx context.Context, c *call) error {
	if j.cfg.Off {
		return errors.New("metadata backups are turned off on this node")
	}
	if c.Op != opAbort && j.isFrozen() {
		return errHeld
	}
	if c.Op != opAbort && j.isQuarantined(c.Drive) {
		return errors.New("the drive has quarantined metadata")
	}
	return j.useDrive(ctx, c.Drive, len(c.data), func(fsys vfs.FS, dir string) error {
		path := backup.Path(dir, backup.Header{Group: c.Group, Time: c.Time})
		if c.Op == opAppend {
			return backup.Append(fsys, path, c.Offset, c.data)
		}
		defer j.scan(c.Drive, fsys, dir)
		switch c.Op {
		case opCommit:
			return backup.Commit(fsys, path, c.Offset)
		case opAbort:
			return backup.Abort(fsys, path)
		case opKeep:
			return backup.Keep(fsys, path)
		case opDelete:
			return fsys.Remove(path)
		}
		return fmt.Errorf("unknown operation %q", c.Op)
	})
}

func (j *Job) isQuarantined(drive id.Drive) bool {
	return slices.ContainsFunc(j.cfg.Kept(drive), func(k raftgroup.KeptReplica) bool { return k.Quarantined })
}

// onlineDrives returns the local drives that are online.
func (j *Job) onlineDrives() (drives []id.Drive) {
	view := j.cfg.View()
	for _, d := range view.Drives {
		if view.IsLocalOnline(&d) {
			drives = append(drives, d.ID)
		}
	}
	return drives
}

// scanDrives updates the listings of the local drives, and deletes abandoned temporary files.
func (j *Job) scanDrives(step context.Context) {
	ctx, cancel := context.WithTimeout(step, scanTimeout)
	defer cancel()
	var scans sync.WaitGroup
	for _, drive := range j.onlineDrives() {
		scans.Go(func() {
			err := j.useDrive(ctx, drive, 0, func(fsys vfs.FS, dir string) error {
				j.scan(drive, fsys, dir)
				return backup.RemoveAbandoned(fsys, dir, time.Now().Add(-abandonedAfter))
			})
			if err != nil {
				jobs.Warn(step, fmt.Errorf("scan the backups on drive %s: %w", drive, err))
			}
		})
	}
	scans.Wait()
}

func (j *Job) scan(drive id.Drive, fsys vfs.FS, dir string) {
	files, err := backup.List(fsys, dir)
	l := &listing{files: files, err: err}
	for _, f := range files {
		if v, _ := j.localDrive(drive).verification(f.Path); v.hasFailed() {
			l.err = errors.Join(l.err, v.err)
		} else if f.Cluster == j.cfg.View().Cluster {
			kept := f.Path != backup.Path(dir, f.Header)
			c := Copy{Drive: drive, Group: f.Group, Time: f.Time, Index: f.Index, Term: f.Term, Size: f.Size, Kept: kept}
			c.setLineage(f.Config)
			l.copies = append(l.copies, c)
		}
	}
	j.localDrive(drive).listing.Store(l)
}

// Report returns the state of this node as of the last scan. It does not access the drives.
func (j *Job) Report() *Report {
	j.mu.Lock()
	r := &Report{Off: j.cfg.Off, Started: j.started, Failures: maps.Clone(j.failures), Hold: j.hold.Load()}
	if j.running != nil {
		r.Running = new(*j.running)
	}
	j.mu.Unlock()
	for _, drive := range j.onlineDrives() {
		if r.HasKept = r.HasKept || len(j.cfg.Kept(drive)) > 0; j.isQuarantined(drive) {
			r.Quarantined = append(r.Quarantined, drive)
		}
		d := j.localDrive(drive)
		if l := d.listing.Load(); l != nil && !d.isHung() {
			if r.Copies = append(r.Copies, l.copies...); l.err != nil {
				r.Unreadable = append(r.Unreadable, l.err.Error())
			}
			if l.err == nil || len(l.files) > 0 {
				r.Listed = append(r.Listed, drive)
			}
		}
	}
	return r
}
