package audit

import (
	"bytes"
	"path/filepath"
)

const (
	// SessionDir is the subdirectory that holds the session archive. Before a log file is deleted,
	// the lines that record new sessions are copied there.
	SessionDir = "sessions"
	// sessionArchiveDivisor limits the session archive to Config.TotalBytes/sessionArchiveDivisor.
	sessionArchiveDivisor = 8
)

// sessionArchive keeps the lines that record the creation of a session. Anyone with an access key
// can create sessions without any permission. These lines therefore have their own archive, where
// they cannot displace the lines that record changes.
var sessionArchive = archiveKind{SessionDir, parseSessionCreation}

// parseSessionCreation parses a line and reports whether it records a new session. It returns false
// for the creation of a permanent access key, which is archived as a change.
func parseSessionCreation(line []byte) (storedLine, bool) {
	if !bytes.Contains(line, []byte(`"newAccessKey":"`)) {
		return storedLine{}, false
	}
	w, err := parseLine(line)
	return w, err == nil && w.NewAccessKey != "" && !w.Changes
}

// archiveSessions copies a log file's session creation lines to the session archive, and returns
// the number of such lines. Errors are logged but not returned, so that they do not prevent changes
// from being archived.
func (l *Log) archiveSessions(logID, path, nextPath string) uint64 {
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
		e, err = archiveFile(l.cfg, sessionArchive, logID, path, nextPath)
	}
	if err != nil {
		l.cfg.Logger.Error("cannot archive the session records of an audit log file; check the archive directory",
			"file", path, "directory", filepath.Join(l.cfg.Dir, SessionDir), "error", err)
		return 0
	}
	return e.Trimmed.Kept
}
