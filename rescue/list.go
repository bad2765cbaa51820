package rescue

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/zeebo/xxh3"

	"holdfast/internal/vfs"
)

const (
	// ListFileName is the name of the version list, which has one JSON-encoded Entry per line.
	ListName = "versions.jsonl"
	// The target and the list are synced after maxPendingEntries entries or flushInterval,
	// whichever comes first. This limits the work that is repeated after a crash.
	flushEvery = 10_000
	flushAfter = 5 * time.Second
	maxLine    = 64 << 20 // large enough for a manifest with 10,000 encrypted parts
)

// versionList manages the list file and indexes the results of earlier runs.
type list struct {
	dir    string
	target Target
	there  func(*Entry) bool
	file   *os.File
	lock   *os.File

	mu      sync.Mutex
	came    map[xxh3.Uint128]int    // number of newer versions, according to the file
	newer   map[xxh3.Uint128]int    // updated counts, where they differ from recovered
	reasons map[xxh3.Uint128]string // why a version was only partially recovered
	nulls   map[xxh3.Uint128]int64  // by key: modification time of the latest recovered null version
	later   map[xxh3.Uint128]int64  // like nullModTimes, for replacements recovered in this run
	sealed  map[xxh3.Uint128]bool
	opened  map[xxh3.Uint128]bool   // previously sealed versions that this run decrypted
	gone    map[xxh3.Uint128]*Entry // previously saved versions that turned out to be deleted
	stale   bool                    // entries from earlier runs must be rewritten
	pending [][]byte
	flushed time.Time
}

// versionHash returns a hash that identifies the version. For a null version it includes the
// modification time and ETag, because null versions replace each other under the same ID.
func nameOf(e *Entry) xxh3.Uint128 {
	version := e.Version
	if version == nullVersion {
		version = fmt.Sprintf("%s %d %s", version, e.Modified.UnixMilli(), e.ETag)
	}
	return xxh3.HashString128(e.Bucket + "\x00" + version + "\x00" + e.Key)
}

func nameOfKey(e *Entry) xxh3.Uint128 { return xxh3.HashString128(e.Bucket + "\x00" + e.Key) }

// openList opens or creates the version list in dir. It keeps the entries of previously saved
// versions for which has returns true.
func openList(dir string, of identity, target Target, has func(*Entry) bool) (*list, error) {
	if err := os.MkdirAll(dir, privateDir); err != nil {
		return nil, err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	if err := of.check(dir); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	l := &list{
		dir: dir, target: target, there: has, lock: lock, came: map[xxh3.Uint128]int{}, newer: map[xxh3.Uint128]int{}, reasons: map[xxh3.Uint128]string{}, nulls: map[xxh3.Uint128]int64{},
		later: map[xxh3.Uint128]int64{}, sealed: map[xxh3.Uint128]bool{}, opened: map[xxh3.Uint128]bool{}, gone: map[xxh3.Uint128]*Entry{}, flushed: time.Now(),
	}
	err = l.rewrite(func(e *Entry) bool {
		if e.State != Came && e.State != Sealed || !has(e) {
			return false
		}
		l.know(e)
		return true
	})
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return l, nil
}

// lockDir takes an exclusive lock on dir. Closing the returned file releases the lock.
func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("another rescue is writing to %s: wait for it to finish, or choose another directory", dir), f.Close())
	}
	return f, nil // ignore other errors: some file systems do not support locks
}

// rewrite atomically replaces the list file with the entries for which keep returns true, and
// leaves the file open for appending.
func (l *list) rewrite(keep func(*Entry) bool) error {
	path := filepath.Join(l.dir, ListName)
	next, err := os.OpenFile(path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, private)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(next)
	if err := errors.Join(copyEntries(path, w, keep), w.Flush(), next.Sync()); err != nil {
		return errors.Join(err, next.Close())
	}
	if err := os.Rename(path+".new", path); err != nil {
		return errors.Join(err, next.Close())
	}
	if l.file != nil {
		err = l.file.Close()
	}
	l.file = next
	return err
}

func copyEntries(path string, w *bufio.Writer, keep func(*Entry) bool) error {
	old, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer old.Close()
	lines := bufio.NewScanner(old)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		e, line := &Entry{}, lines.Bytes()
		if json.Unmarshal(line, e) != nil { // a power failure may have truncated the last line
			continue
		}
		file, newer, newest, state := e.File, e.Newer, e.Newest, e.State
		if !keep(e) {
			continue
		}
		if e.File != file || e.Newer != newer || e.Newest != newest || e.State != state {
			if line, err = json.Marshal(e); err != nil {
				return err
			}
		}
		_, _ = w.Write(line) // errors are reported by Flush
		_ = w.WriteByte('\n')
	}
	return lines.Err()
}

// indexEntry adds an entry from an earlier run to the in-memory indexes.
func (l *list) know(e *Entry) {
	if e.State == Sealed {
		l.sealed[nameOf(e)] = true
		return
	}
	l.came[nameOf(e)] = e.Newer
	if e.Reason != "" {
		l.reasons[nameOf(e)] = e.Reason
	}
	if e.Version == nullVersion {
		l.nulls[nameOfKey(e)] = max(l.nulls[nameOfKey(e)], e.Modified.UnixMilli())
	}
}

// wasRecovered reports whether an earlier run recovered e or, if e is a null version, a later null
// version of the same key.
func (l *list) has(e *Entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := nameOf(e)
	newer, came := l.came[name]
	if came && newer != e.Newer {
		l.newer[name], l.stale = e.Newer, true
	}
	return came || e.Version == nullVersion && l.nulls[nameOfKey(e)] > e.Modified.UnixMilli()
}

// partialReason returns the reason why an earlier run recovered e only partially, or "" if it was
// recovered completely.
func (l *list) partly(e *Entry) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reasons[nameOf(e)]
}

// wasSavedSealed reports whether an earlier run saved e without decrypting it.
func (l *list) still(e *Entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sealed[nameOf(e)]
}

// isInTarget reports whether an earlier run wrote e to the target. Unlike wasRecovered, it returns
// false for a null version that has since been replaced.
func (l *list) brought(e *Entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, came := l.came[nameOf(e)]
	replaced := e.Version == nullVersion && max(l.nulls[nameOfKey(e)], l.later[nameOfKey(e)]) > e.Modified.UnixMilli()
	return (came || l.sealed[nameOf(e)]) && !replaced
}

// markWithdrawn schedules an update of a previously saved version's entry to the state of e.
func (l *list) withdraw(e *Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gone[nameOf(e)], l.stale = e, true
}

func (l *list) add(e *Entry) error {
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stale = l.stale || e.displaces
	if key := nameOfKey(e); e.State == Came && e.Version == nullVersion && l.nulls[key] > 0 {
		l.later[key] = e.Modified.UnixMilli()
	}
	if name := nameOf(e); l.sealed[name] {
		if e.State != Came { // keep the existing entry: its manifest is needed to decrypt the saved file
			return nil
		}
		l.opened[name], l.stale = true, true
	}
	return l.write(append(line, '\n'))
}

func (l *list) write(line []byte) error {
	l.pending = append(l.pending, line)
	if len(l.pending) < flushEvery && time.Since(l.flushed) < flushAfter {
		return nil
	}
	return l.flush()
}

// flush writes the pending entries. It syncs the target first, so that the list never refers to
// data that is not durable.
func (l *list) flush() error {
	if len(l.pending) == 0 {
		return nil
	}
	if err := l.target.Sync(); err != nil {
		return err
	}
	w := bufio.NewWriter(l.file)
	for _, line := range l.pending {
		_, _ = w.Write(line) // errors are reported by Flush
	}
	l.pending, l.flushed = nil, time.Now()
	return errors.Join(w.Flush(), l.file.Sync())
}

func (l *list) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.flush()
	if err == nil && l.stale {
		err = l.rewrite(func(e *Entry) bool {
			if newer, ok := l.newer[nameOf(e)]; ok {
				e.Newer, e.Newest = newer, e.Newest || newer == 0
			}
			gone := l.gone[nameOf(e)]
			e.Newest = e.Newest && gone == nil
			l.there(e) // updates e.File if the file has moved
			if gone != nil && (e.State == Came || e.State == Sealed) {
				e.State, e.Reason = gone.State, gone.Reason
			}
			return e.State != Sealed || !l.opened[nameOf(e)]
		})
	}
	if err == nil { // files may have moved without a new entry, and the list file was renamed
		err = errors.Join(l.target.Sync(), vfs.OS{}.SyncDir(l.dir))
	}
	return errors.Join(err, l.file.Close(), l.lock.Close())
}
