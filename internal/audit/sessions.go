package audit

import (
	"bytes"
	"path/filepath"
)

const (
	// SessionDir is the subdirectory that holds the session creations of deleted log files.
	SessionDir = "sessions"
	// sessionShare limits the session archive to 1/sessionShare of the total size.
	sessionShare = 8
)

// sessionArchive keeps the lines that record the creation of a session. Any holder of a key can
// create sessions without a permission, so these lines must not share the archive of changes.
var sessionArchive = archiveKind{SessionDir, parseSessionCreation}

// parseSessionCreation parses a line if it records a new session. The creation of a permanent key
// is a change.
func parseSessionCreation(line []byte) (storedLine, bool) {
	if !bytes.Contains(line, []byte(`"newAccessKey":"`)) {
		return storedLine{}, false
	}
	w, err := parseLine(line)
	return w, err == nil && w.NewAccessKey != "" && !w.Changes
}

// archiveSessions copies the session creations of a log file to their archive, and returns their
// number. A failure is only logged, because it must not stop the archiving of changes.
func (l *Log) archiveSessions(logID, path, next string) uint64 {
	found := false
	err := scanLines(path, func(line []byte) bool {
		_, found = parseSessionCreation(line)
		return !found
	})
	if err == nil && !found {
		return 0
	}
	var e *Entry
	if err == nil {
		e, err = archiveFile(l.cfg, sessionArchive, logID, path, next)
	}
	if err != nil {
		l.cfg.Logger.Error("cannot archive the session creations of an audit log file: repair the directory",
			"file", path, "directory", filepath.Join(l.cfg.Dir, SessionDir), "error", err)
		return 0
	}
	return e.Trimmed.Kept
}
