package audit

import (
	"bytes"
	"path/filepath"
)

const (
	// SessionDir is the subdirectory of the session archive, which preserves the lines that record
	// new sessions after their log files are deleted.
	SessionDir = "sessions"
	// sessionArchiveDivisor limits the session archive to Config.TotalBytes/sessionArchiveDivisor.
	sessionArchiveDivisor = 8
)

// sessionArchive keeps the lines that record the creation of a session. Creating a session requires
// only an access key and no permission, so these lines are archived separately and cannot displace
// changes.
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

// archiveSessions copies the lines that record new sessions from a log file to the session archive,
// and returns how many there are. Errors are logged but not returned, so that they do not prevent
// changes from being archived.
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
		l.cfg.Logger.Error("cannot archive the session creations of an audit log file; repair the directory",
			"file", path, "directory", filepath.Join(l.cfg.Dir, SessionDir), "error", err)
		return 0
	}
	return e.Trimmed.Kept
}
