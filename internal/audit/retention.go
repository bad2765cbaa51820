package audit

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"holdfast/internal/vfs"
)

// startTrim runs trim in the background. It is called after the writer has started a new file. It
// first waits for the previous run to finish, so that the log cannot grow faster than old files are
// deleted.
func (l *Log) startTrim() {
	l.waitForTrim()
	done, logID := make(chan struct{}), l.writer.id
	l.trimDone = done
	go func() {
		defer close(done)
		if err := l.trim(logID); err != nil {
			l.cfg.Logger.Error("cannot delete old audit log files", "error", err)
		}
	}()
}

func (l *Log) waitForTrim() {
	if l.trimDone != nil {
		<-l.trimDone
	}
}

// trim deletes old files until the size limit leaves space for two more files. That space lets the
// current file grow to its full size, and holds the archived copy of one file.
//
// Archive files are deleted only while the archive uses more than half of the size limit. The
// archive holds only protected lines, so a flood of unprotected lines cannot displace them. The
// session archive has a separate quota, which counts toward the other half of the limit.
func (l *Log) trim(logID string) error {
	for {
		select {
		case <-l.quit: // Do not delay shutdown. The next trim resumes the work.
			return nil
		default:
		}
		recent, recentBytes, err := dirUsage(l.cfg.Dir)
		if err != nil {
			return err
		}
		archived, archivedBytes, err := dirUsage(filepath.Join(l.cfg.Dir, ArchiveDir))
		if err != nil {
			l.cfg.Logger.Error("cannot read audit log archive", "error", err)
		}
		sessions, sessionBytes, _ := dirUsage(filepath.Join(l.cfg.Dir, SessionDir)) // archiveSessions logs the error
		switch total := recentBytes + archivedBytes + sessionBytes; {
		case total <= l.cfg.TotalBytes-2*l.cfg.fileBytes:
			return nil
		case sessionBytes > l.cfg.TotalBytes/sessionArchiveDivisor && len(sessions) > 1:
			err = os.Remove(sessions[0])
		case archivedBytes > l.cfg.TotalBytes/2 && len(archived) > 1:
			err = os.Remove(archived[0])
		case len(recent) > 2:
			err = l.trimFile(logID, recent[0], recent[1], total > l.cfg.TotalBytes)
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// trimFile archives the protected lines of a file and then deletes the file. If archiving fails,
// the file is kept unless force is set. The caller sets force to prevent the log from filling the
// disk.
func (l *Log) trimFile(logID, path, nextPath string, force bool) error {
	e, err := archiveFile(l.cfg, changeArchive, logID, path, nextPath)
	if err != nil {
		if !force {
			return err
		}
		l.cfg.Logger.Error("deleting an audit log file that could not be archived; check the archive directory",
			"file", path, "directory", filepath.Join(l.cfg.Dir, ArchiveDir), "error", err)
		first, end := firstLine(path).Seq, firstLine(nextPath).Seq
		n := end - min(first, end)
		e = &Entry{Event: EventTrim, Trigger: Self, Error: "ArchiveFailed", Trimmed: &Trimmed{First: first, Last: first + n - 1, Dropped: n}}
	}
	sessions := min(l.archiveSessions(logID, path, nextPath), e.Trimmed.Dropped)
	e.Trimmed.Kept, e.Trimmed.Dropped = e.Trimmed.Kept+sessions, e.Trimmed.Dropped-sessions
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if e.Trimmed.Last > 0 {
		l.counts.dropped.Add(e.Trimmed.Dropped)
		l.enqueue(e, false)
	}
	return nil
}

// dirUsage returns the log files in dir, oldest first, and their total size.
func dirUsage(dir string) (paths []string, size int64, err error) {
	if paths, err = listLogFiles(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, 0, nil
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			size += info.Size()
		}
	}
	return paths, size, err
}

func syncDir(dir string) error { return vfs.OS{}.SyncDir(dir) }

// Dropped returns the number of unprotected lines that this process has deleted to free space.
func (l *Log) Dropped() uint64 {
	if l == nil {
		return 0
	}
	return l.counts.dropped.Load()
}

// Coverage returns how far back the log reaches, in seconds. The first result applies to all lines,
// and the second to lines that record changes. Each result is +Inf until a line of that kind has
// been deleted, so that a new log does not trigger an alert.
func (l *Log) Coverage() (all, changes float64) {
	if l == nil {
		return math.Inf(1), math.Inf(1)
	}
	seconds := func(w storedLine) float64 {
		if w.Seq == 0 || w.Complete {
			return math.Inf(1)
		}
		return l.cfg.Now().Sub(w.Time).Seconds()
	}
	recent, archived := l.oldestLines()
	return seconds(recent), seconds(archived)
}

// oldestLines returns the oldest line of the main log and the oldest line of the archive. If there
// is no archive, both results are the oldest line of the main log. The Complete field of a result
// is set if no earlier lines ever existed.
func (l *Log) oldestLines() (recent, archived storedLine) {
	first := func(dir string) storedLine {
		all, _ := listLogFiles(dir) // the writer reports a directory that cannot be read
		for _, path := range all {
			if w := firstLine(path); w.Seq > 0 {
				return w
			}
		}
		return storedLine{}
	}
	recent = first(l.cfg.Dir)
	recent.Complete = recent.Seq == 1
	if archived = first(filepath.Join(l.cfg.Dir, ArchiveDir)); archived.Seq == 0 {
		return recent, recent
	}
	return recent, archived
}
