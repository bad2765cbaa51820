package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

const (
	// ArchiveDir is the subdirectory that holds the archive. Before a log file is deleted, its
	// protected lines (see Entry.isProtected) are copied there.
	ArchiveDir = "changes"
	// originalKey is the JSON key under which an archived line stores the trailer that it had in
	// the main log.
	originalKey = `,"original":{`
	// archiveBatchBytes is the number of bytes that are appended to the archive in one write.
	archiveBatchBytes = 256 << 10
)

// archiveKind describes which lines an archive keeps, and where.
type archiveKind struct {
	// dir is the name of the archive's subdirectory. The archive's ID is the log ID followed by a
	// hyphen and this name.
	dir string
	// parseIfKept parses a line and reports whether it belongs in the archive.
	parseIfKept func(line []byte) (storedLine, bool)
}

var changeArchive = archiveKind{ArchiveDir, parseProtected}

func (k archiveKind) idSuffix() string { return "-" + k.dir }

// archive is a separate log that preserves selected lines of deleted log files. It has its own
// sequence numbers and hash chain.
type archive struct {
	kind archiveKind
	cfg  Config
	w    writer
	// coveredSince is the start of the period that the archive covers completely. It is used as the
	// timestamp of the next file header.
	coveredSince time.Time
	pending      []byte
}

// archiveFile copies lines from the log file at path to the archive of the given kind, and syncs
// the archive. The kind determines which lines are copied. nextPath is the path of the following
// log file. The caller logs the returned entry to record the deletion of the file.
//
// Archived lines get a new hash chain, which must not hide earlier tampering. The file is therefore
// verified while it is copied. If verification fails, an EventDamage line is added to the archive,
// and Verify reports it.
func archiveFile(cfg Config, kind archiveKind, logID, path, nextPath string) (*Entry, error) {
	first := firstLine(path)
	a := &archive{kind: kind, cfg: cfg, coveredSince: first.Time}
	if a.coveredSince.IsZero() {
		a.coveredSince = cfg.Now()
	}
	a.cfg.Dir, a.cfg.Now = filepath.Join(cfg.Dir, kind.dir), func() time.Time { return a.coveredSince }
	a.w = writer{cfg: &a.cfg, id: logID + kind.idSuffix(), complete: first.Seq == 1}
	if err := os.MkdirAll(a.cfg.Dir, 0o750); err != nil {
		return nil, err
	}
	if _, err := a.w.openNewestFile(trailer{}); err != nil {
		return nil, errors.Join(err, a.close())
	}
	trim, err := a.copyLines(path, first, firstLine(nextPath))
	return trim, errors.Join(err, a.close())
}

// copyLines appends the selected lines of the file at path to the archive. first is the file's
// first line, and following is the first line of the next file.
func (a *archive) copyLines(path string, first, following storedLine) (*Entry, error) {
	skip, err := a.countProcessedLines(path, first)
	if err != nil {
		return nil, err
	}
	trim := &Entry{Event: EventTrim, Trigger: Self, Trimmed: &Trimmed{First: first.Seq}}
	chain, number, damaged := first.Chain, 0, false
	var writeErr error
	err = scanLines(path, func(line []byte) bool {
		number++
		end, ok := parseTrailer(line)
		known := number > 1 || first.Event == EventFile
		if !ok || known && chainHash(chain, line[:bytes.LastIndex(line, []byte(chainKey))]) != end.ChainSum {
			damaged = true
		}
		if !ok {
			return true
		}
		chain, trim.Trimmed.Last = end.ChainSum, end.Seq
		w, keep := a.kind.parseIfKept(line)
		if !keep {
			trim.Trimmed.Dropped++
			return true
		}
		if trim.Trimmed.Kept++; number > skip {
			writeErr = a.add(toArchivedLine(line), w.Time)
		}
		return writeErr == nil
	})
	if err = cmp.Or(err, writeErr); err == nil {
		err = a.flush()
	}
	if damaged = damaged || number > 0 && following.Event == EventFile && following.Chain != chain; damaged && err == nil {
		err = a.w.writeEvent(&Entry{Event: EventDamage, Trimmed: trim.Trimmed})
	}
	return trim, err
}

// countProcessedLines returns how many lines at the start of the file have already been processed.
// The count is nonzero if an earlier attempt to archive the file was interrupted.
func (a *archive) countProcessedLines(path string, first storedLine) (n int, err error) {
	all, err := listLogFiles(a.cfg.Dir)
	if err != nil {
		return 0, err
	}
	var last trailer
	for _, file := range slices.Backward(all[max(0, len(all)-2):]) { // The newest file may contain only a header.
		if last, err = readLastTrailer(file); err == nil && last.Original != nil {
			break
		}
	}
	if last.Original == nil || last.Original.Seq < first.Seq {
		return 0, nil
	}
	number := 0
	err = scanLines(path, func(line []byte) bool {
		if number++; bytes.Contains(line, []byte(chainKey+last.Original.ChainSum)) {
			n = number
		}
		return n == 0
	})
	return n, err
}

func readLastTrailer(path string) (trailer, error) {
	f, err := os.Open(path)
	if err != nil {
		return trailer{}, err
	}
	defer f.Close()
	last, _, err := lastLine(f)
	return last, err
}

// add queues a line that was logged at the given time.
func (a *archive) add(line []byte, at time.Time) error {
	if size := a.w.size + int64(len(a.pending)); len(a.pending) >= archiveBatchBytes || size >= a.cfg.fileBytes {
		if err := a.flush(); err != nil {
			return err
		}
	}
	if len(a.pending) == 0 {
		a.coveredSince = at
	}
	a.pending = append(a.pending, line...)
	return nil
}

func (a *archive) flush() error {
	if len(a.pending) == 0 {
		return nil
	}
	err := a.w.write(a.pending)
	a.pending = a.pending[:0]
	return err
}

// close syncs and closes the archive's current file. It also syncs the directories, so that new
// files survive a crash.
func (a *archive) close() error {
	if a.w.file == nil {
		return nil
	}
	return errors.Join(a.w.file.Sync(), a.w.file.Close(), syncDir(a.cfg.Dir), syncDir(filepath.Dir(a.cfg.Dir)))
}

// parseProtected parses a line and reports whether it is protected (see Entry.isProtected). Most
// unprotected lines are ruled out by a substring check and are not parsed.
func parseProtected(line []byte) (storedLine, bool) {
	if !bytes.Contains(line, []byte(`"changes":true`)) && !bytes.Contains(line, []byte(`"event":"`)) {
		return storedLine{}, false
	}
	w, err := parseLine(line)
	return w, err == nil && w.isProtected()
}

// trailerOffset returns the offset in line of the trailer (log ID, sequence number and chain hash),
// or -1 if there is no trailer.
func trailerOffset(line []byte) int {
	seq := bytes.LastIndex(line, []byte(`,"seq":`))
	if seq < 0 {
		return -1
	}
	if id := bytes.LastIndexByte(line[:seq], ','); id >= 0 && bytes.HasPrefix(line[id:], []byte(`,"logid":"`)) {
		return id
	}
	return seq
}

// parseTrailer parses only the trailer of line, which consists of the fields that the writer
// appended.
func parseTrailer(line []byte) (t trailer, ok bool) {
	cut := trailerOffset(line)
	if cut < 0 || !bytes.Contains(line[cut:], []byte(chainKey)) {
		return t, false
	}
	err := json.Unmarshal(append([]byte("{"), line[cut+1:]...), &t)
	return t, err == nil
}

// toArchivedLine converts a valid log line to the archive format by moving its trailer into the
// "original" field.
func toArchivedLine(line []byte) []byte {
	cut := trailerOffset(line)
	return fmt.Appendf(nil, "%s%s%s}\n", line[:cut], originalKey, line[cut+1:])
}

// restoreOriginalLine converts an archived line back to the exact form that it had in the main log.
func restoreOriginalLine(line []byte) []byte {
	cut, end := bytes.LastIndex(line, []byte(originalKey)), trailerOffset(line)
	if cut < 0 || end < cut+len(originalKey) {
		return slices.Clone(line)
	}
	return slices.Concat(line[:cut], []byte(","), line[cut+len(originalKey):end])
}
