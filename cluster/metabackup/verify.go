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
	at  time.Time
	err error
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

// verifyDrive reads the backups on a drive that are due. From the next scan on, a backup that could
// not be read does not count as a copy. It is kept, and read again after retryDelay.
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
		if age := j.cfg.Now().Sub(v.at); age >= verifyInterval || v.err != nil && age >= retryDelay {
			v = verification{j.cfg.Now(), verifyFile(ctx, drive, f.Path)}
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
