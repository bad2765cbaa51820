package metabackup

import (
	"context"
	"io"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/vfs"
	"holdfast/internal/wait"
	"holdfast/meta/backup"
)

// verifyInterval is how often a node reads each of its backups. It also reads them after a start.
const verifyInterval = 12 * time.Hour

// verification is the result of reading a backup.
type verification struct {
	at       time.Time
	err      error
	failures int // consecutive
}

// hasFailed reports whether two consecutive reads failed. A single failure may be an outage of the
// disk.
func (v verification) hasFailed() bool { return v.failures > 1 }

// due returns the time of the next read.
func (v verification) due() time.Time {
	switch v.failures {
	case 0:
		return v.at.Add(verifyInterval)
	case 1:
		return v.at.Add(checkInterval)
	}
	return v.at.Add(retryDelay)
}

// startVerifying verifies the backups on the local drives in the background.
func (j *Job) startVerifying(ctx context.Context) {
	for _, drive := range j.onlineDrives() {
		if d := j.localDrive(drive); d.verifying.CompareAndSwap(false, true) {
			go func() {
				defer d.verifying.Store(false)
				j.verifyDrive(ctx, drive)
			}()
		}
	}
}

// verifyDrive reads the backups on a drive that are due. A backup that fails twice no longer counts
// as a copy, but is not deleted.
func (j *Job) verifyDrive(ctx context.Context, driveID id.Drive) {
	d := j.localDrive(driveID)
	l := d.listing.Load()
	drive, ok := j.cfg.Drive(driveID)
	if l == nil || !ok {
		return
	}
	results := map[string]verification{}
	for _, f := range l.files {
		v, known := d.verification(f.Path)
		if !known && f.Time.After(j.started) {
			v.at = f.Time // it was read back when it was written
		}
		if now := j.cfg.Now(); !now.Before(v.due()) {
			if v.at, v.err = now, verifyFile(ctx, drive, f.Path); v.err != nil {
				v.failures++
			} else {
				v.failures = 0
			}
		}
		results[f.Path] = v
	}
	if ctx.Err() == nil {
		d.verified.Store(&results)
	}
}

func (d *localDrive) verification(path string) (v verification, known bool) {
	if all := d.verified.Load(); all != nil {
		v, known = (*all)[path]
	}
	return v, known
}

// verifyFile reads a backup at the rate of an export. It releases the drive after each chunk, so
// that the drive can be closed in the meantime.
func verifyFile(ctx context.Context, drive Drive, path string) error {
	var r *backup.Reader
	err := drive.UseDirectory(0, func(fsys vfs.FS, _ string) (err error) {
		r, err = backup.Open(fsys, path)
		return err
	})
	if err != nil {
		return err
	}
	defer r.Close()
	for err == nil {
		var chunk []byte
		if err = drive.UseDirectory(0, func(vfs.FS, string) (err error) {
			chunk, err = r.Next()
			return err
		}); err == nil {
			err = wait.Sleep(ctx, time.Duration(len(chunk))*time.Second/bytesPerSecond)
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}
