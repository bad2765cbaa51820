package audit

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
)

const (
	prefix, suffix = "audit-", ".log"
	chainKey       = `,"chain":"`
	// idLength is the length of a log ID. 16 base32 digits hold 80 random bits.
	idLength = 16
	// maxLine is the maximum size of a line in bytes. Targets accept messages of up to a megabyte.
	maxLine = 900 << 10
	// maxStoredLine is the maximum size of a line including its trailer.
	maxStoredLine = maxLine + 1<<10
)

// writer appends lines to the log files, adding a sequence number and a chain hash to each.
type writer struct {
	cfg       *Config
	file      *os.File
	lockedDir *os.File // holds the directory lock
	// unwritten counts the lines that are queued while the disk is failing. It is nil until the
	// files have been opened.
	unwritten *unwrittenCounter
	id        string // the log ID, which append adds to each line
	size      int64  // file size up to the end of the last complete line
	seq       uint64 // sequence number of the last line
	chain     string // chain hash of the last line
	out       []byte
	// rotated, if not nil, is called after a full file has been replaced by a new one.
	rotated func()
	// complete is the value to write as Entry.Complete in the first line of the log.
	complete bool
	// beforeAppend holds the values of size, seq and chain from before the last append, so that the
	// append can be undone.
	beforeAppend struct {
		size  int64
		seq   uint64
		chain string
	}
	// initialSeq is the sequence number of the first line written after startup. It is 0 until the
	// files have been opened.
	initialSeq atomic.Uint64
}

func fileName(firstSeq uint64) string { return fmt.Sprintf("%s%012d%s", prefix, firstSeq, suffix) }

// parseFileName returns the sequence number in the name of a log file, and reports whether the name
// is valid.
func parseFileName(path string) (uint64, bool) {
	text, ours := strings.CutPrefix(filepath.Base(path), prefix)
	text, ours2 := strings.CutSuffix(text, suffix)
	n, err := strconv.ParseUint(text, 10, 64)
	return n, ours && ours2 && err == nil
}

// listLogFiles returns the log files in dir, oldest first. The numbers in the file names have a
// fixed width, so ReadDir already returns the files in that order.
func listLogFiles(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var all []string
	for _, e := range entries {
		if _, ours := parseFileName(e.Name()); ours && e.Type().IsRegular() {
			all = append(all, filepath.Join(dir, e.Name()))
		}
	}
	return all, nil
}

// open resumes the log after its last line, and writes a start event that records whether the
// previous shutdown was clean.
func (w *writer) open() error {
	if err := w.lock(); err != nil {
		return err
	}
	if w.unwritten == nil {
		var err error
		if w.unwritten, err = openUnwrittenCounter(w.cfg.Dir); err != nil {
			return err
		}
	}
	clean, err := w.openNewestFile(w.loadCheckpoint())
	if err == nil {
		err = w.writeEvent(&Entry{Event: EventStart, Clean: &clean})
	}
	if err == nil {
		err = w.recordInheritedLoss()
	}
	if err == nil {
		w.saveCheckpoint(EventStart)
	}
	if err != nil && w.file != nil {
		err = errors.Join(err, w.file.Close())
		w.file = nil
	}
	return err
}

// recordInheritedLoss writes a gap event if the previous process was killed while lines were
// queued.
func (w *writer) recordInheritedLoss() error {
	if w.unwritten.inherited > 0 {
		if err := w.writeEvent(&Entry{Event: EventGap, Lost: w.unwritten.inherited}); err != nil {
			return err
		}
		w.unwritten.inherited = 0
	}
	return w.unwritten.store(0)
}

// writeEvent writes a line about the log itself.
func (w *writer) writeEvent(e *Entry) error {
	e.Version, e.Deployment, e.Node, e.Time, e.Trigger = Version, w.cfg.Deployment, w.cfg.Node, w.cfg.Now().UTC(), Self
	var line bytes.Buffer
	if err := encodeJSON(&line, e); err != nil {
		return err
	}
	return w.append(line.Bytes())
}

// openNewestFile opens the newest file and resumes the hash chain. The chain continues from the
// file's last line or from the checkpoint, whichever is later. The clean result is true if the
// previous shutdown was clean or the log is new.
func (w *writer) openNewestFile(checkpoint trailer) (clean bool, err error) {
	all, err := listLogFiles(w.cfg.Dir)
	if err != nil {
		return false, fmt.Errorf("audit: read directory: %w", err)
	}
	if len(all) == 0 {
		w.resume(checkpoint)
		return checkpoint.Seq == 0 || checkpoint.Event == EventStop, w.startFile()
	}
	newest := all[len(all)-1]
	f, err := os.OpenFile(newest, os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		return false, fmt.Errorf("audit: %w", err)
	}
	info, err := f.Stat()
	if err != nil {
		return false, errors.Join(fmt.Errorf("audit: %w", err), f.Close())
	}
	first, _ := parseFileName(newest)
	last, end, err := lastLine(f)
	intact := err == nil && last.Seq > 0 && len(last.ChainSum) == 2*sha256.Size
	switch {
	case intact && last.Seq >= checkpoint.Seq:
		if err := f.Truncate(end); err != nil { // Remove a partially written line.
			return false, errors.Join(fmt.Errorf("audit: %w", err), f.Close())
		}
		last.LogID = cmp.Or(last.LogID, checkpoint.LogID)
		w.file, w.size = f, end
		w.resume(last)
		return last.Event == EventStop, nil
	case info.Size() == 0 && checkpoint.Seq >= first: // truncated while the node was stopped
		w.file, w.size = f, 0
		w.resume(checkpoint)
		return checkpoint.Event == EventStop, w.writeHeader()
	case intact:
		w.cfg.Logger.Warn("audit log was truncated while the node was stopped",
			"file", newest, "ends_at", last.Seq, "expected", checkpoint.Seq)
		w.resume(checkpoint)
	default: // The end of the chain is unknown. Skip every sequence number that the file could have used.
		w.cfg.Logger.Error("newest audit log file is corrupt; starting a new file", "file", newest)
		w.resume(trailer{LogID: checkpoint.LogID, Seq: max(checkpoint.Seq, first+uint64(info.Size()))}) //nolint:gosec // a size
	}
	if err := f.Close(); err != nil {
		return false, fmt.Errorf("audit: %w", err)
	}
	return intact && checkpoint.Event == EventStop, w.startFile()
}

// resume continues the sequence numbers and the hash chain from the given trailer. It generates a
// log ID if there is none yet.
func (w *writer) resume(last trailer) {
	w.id, w.seq, w.chain = cmp.Or(last.LogID, w.id, rand.Text()[:idLength]), last.Seq, last.ChainSum
	w.initialSeq.CompareAndSwap(0, last.Seq+1)
}

// trailer holds the fields that link a line into the hash chain.
type trailer struct {
	Event    string   `json:"event"`
	LogID    string   `json:"logid"`
	Seq      uint64   `json:"seq"`
	ChainSum string   `json:"chain"`
	Original *trailer `json:"original,omitempty"` // see storedLine.Original
}

// lastLine returns the trailer and the end offset of the last complete line of f.
func lastLine(f *os.File) (t trailer, end int64, err error) {
	info, err := f.Stat()
	if err != nil {
		return t, 0, err
	}
	from := max(0, info.Size()-maxStoredLine-1)
	b, err := io.ReadAll(io.NewSectionReader(f, from, info.Size()-from))
	if err != nil {
		return t, 0, err
	}
	b = b[:bytes.LastIndexByte(b, '\n')+1]
	if len(b) == 0 {
		return t, 0, errors.New("no complete line found")
	}
	line := b[bytes.LastIndexByte(b[:len(b)-1], '\n')+1:]
	return t, from + int64(len(b)), json.Unmarshal(line, &t)
}

// startFile starts a new file, whose header repeats the current chain hash.
func (w *writer) startFile() error {
	f, err := os.OpenFile(filepath.Join(w.cfg.Dir, fileName(w.seq+1)), os.O_CREATE|os.O_RDWR|os.O_APPEND|os.O_TRUNC, 0o640)
	if err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	old, size := w.file, w.size
	w.file, w.size = f, 0
	if err := w.writeHeader(); err != nil {
		w.file, w.size = old, size
		return errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	if old == nil {
		return nil
	}
	if err := errors.Join(old.Sync(), old.Close()); err != nil {
		w.cfg.Logger.Error("cannot sync rotated audit log file; its last lines may not survive a power failure", "error", err)
	}
	return nil
}

// writeHeader writes a line that repeats the chain hash, so that the lines after it can be verified
// independently.
func (w *writer) writeHeader() error {
	return w.writeEvent(&Entry{Event: EventFile, Chain: w.chain, Complete: w.complete && w.seq == 0})
}

// handleExternalChange detects whether another program has changed the size of the current file. If
// the file was emptied, for example by logrotate's copytruncate, it writes a new header. After any
// other change, it leaves the file untouched and starts a new one.
//
// It is harmless if the file is emptied right after the check. Because the file is opened with
// O_APPEND, the next lines are written at the start of the file. The next check then starts a new
// file.
func (w *writer) handleExternalChange() error {
	info, err := w.file.Stat()
	switch {
	case err != nil || info.Size() == w.size:
		return err
	case info.Size() == 0:
		w.size = 0
		return w.writeHeader()
	}
	w.cfg.Logger.Warn("the current audit log file was modified by another program; starting a new file", "file", w.file.Name())
	return w.startFile()
}

// write appends lines, first rotating the file if it is full.
func (w *writer) write(lines []byte) error {
	if w.file == nil {
		if err := w.open(); err != nil {
			return err
		}
	}
	if err := w.handleExternalChange(); err != nil {
		return err
	}
	if w.size >= w.cfg.fileBytes {
		if err := w.startFile(); err != nil {
			return err
		}
		if w.rotated != nil {
			w.rotated()
		}
	}
	return w.append(lines)
}

// append adds a trailer to each line and writes them all in one call. On failure, the file and the
// chain are unchanged.
func (w *writer) append(lines []byte) error {
	out, seq, chain := w.out[:0], w.seq, w.chain
	for line := range bytes.Lines(lines) {
		seq++
		begin := len(out)
		out = append(out, line[:len(line)-len("}\n")]...)
		out = append(append(out, `,"logid":"`...), w.id...)
		out = append(out, `","seq":`...)
		out = strconv.AppendUint(out, seq, 10)
		chain = chainHash(chain, out[begin:])
		out = append(out, chainKey...)
		out = append(append(out, chain...), "\"}\n"...)
	}
	w.out = out
	if _, err := w.file.Write(out); err != nil {
		return errors.Join(err, w.truncateToLastLine())
	}
	w.beforeAppend.size, w.beforeAppend.seq, w.beforeAppend.chain = w.size, w.seq, w.chain
	w.size += int64(len(out))
	w.seq, w.chain = seq, chain
	return nil
}

// undoAppend reverts the last append.
func (w *writer) undoAppend() error {
	w.size, w.seq, w.chain = w.beforeAppend.size, w.beforeAppend.seq, w.beforeAppend.chain
	return w.truncateToLastLine()
}

// truncateToLastLine removes the bytes after the last complete line. It does not extend a file that
// another program has truncated.
func (w *writer) truncateToLastLine() error {
	info, err := w.file.Stat()
	if err != nil || info.Size() <= w.size {
		return err
	}
	return w.file.Truncate(w.size)
}

// lock locks the directory, so that a second process cannot corrupt the log. If the file system
// does not support locks, it returns nil.
func (w *writer) lock() error {
	if w.lockedDir != nil {
		return nil
	}
	if err := os.MkdirAll(w.cfg.Dir, 0o750); err != nil {
		return fmt.Errorf("audit: create directory: %w", err)
	}
	dir, err := os.Open(w.cfg.Dir)
	if err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	if errors.Is(syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return errors.Join(fmt.Errorf("audit: another process is using the audit log directory %s; each node needs its own directory", w.cfg.Dir), dir.Close())
	}
	w.lockedDir = dir
	return nil
}

// chainHash returns the chain hash of line, given the hash of the previous line.
func chainHash(prev string, line []byte) string {
	h := sha256.New()
	_, _ = io.WriteString(h, prev) // never fails
	_, _ = h.Write(line)           // never fails
	return hex.EncodeToString(h.Sum(nil))
}

// sync makes the written lines durable. If the file has been moved or deleted, it starts a new one.
func (w *writer) sync() error {
	err := w.file.Sync()
	is, errIs := os.Stat(w.file.Name())
	was, errWas := w.file.Stat()
	if errIs == nil && errWas == nil && os.SameFile(is, was) {
		return err
	}
	return errors.Join(err, w.startFile())
}

func (w *writer) close() (err error) {
	if w.file != nil {
		if err = w.file.Sync(); err == nil {
			w.saveCheckpoint(EventStop)
		}
		err = errors.Join(err, w.file.Close())
	}
	if w.unwritten != nil {
		err = errors.Join(err, w.unwritten.file.Close())
	}
	if w.lockedDir != nil {
		// Unlock explicitly. Closing is not enough if a newly forked child process still shares the
		// descriptor.
		err = errors.Join(err, syscall.Flock(int(w.lockedDir.Fd()), syscall.LOCK_UN), w.lockedDir.Close())
	}
	return err
}
