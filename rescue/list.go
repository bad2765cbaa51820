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
	// ListName is the file with an Entry for each version, one a line.
	ListName = "versions.jsonl"
	// flushEvery and flushAfter are when the list is made durable, with what it says: so many entries, or so long, may be brought again.
	flushEvery = 10_000
	flushAfter = 5 * time.Second
	maxLine    = 64 << 20 // bytes: the record of 10,000 sealed parts
)

// list is the file, and what it says of earlier runs.
type list struct {
	dir    string
	target Target
	there  func(*Entry) bool
	file   *os.File
	lock   *os.File

	mu      sync.Mutex
	came    map[xxh3.Uint128]int    // how many newer versions the key has, as the list says
	newer   map[xxh3.Uint128]int    // and where it has others by now
	reasons map[xxh3.Uint128]string // of those: why something of it did not come
	nulls   map[xxh3.Uint128]int64  // by key: when the latest null version that came was modified
	later   map[xxh3.Uint128]int64  // likewise, of those keys: when the one that came in this run was
	sealed  map[xxh3.Uint128]bool
	opened  map[xxh3.Uint128]bool   // of those: came in this run
	gone    map[xxh3.Uint128]*Entry // of all that came before: were deleted
	stale   bool                    // entries before this run have to be corrected
	pending [][]byte
	flushed time.Time
}

// nameOf tells versions apart. A null version can take the place of another.
func nameOf(e *Entry) xxh3.Uint128 {
	version := e.Version
	if version == nullVersion {
		version = fmt.Sprintf("%s %d %s", version, e.Modified.UnixMilli(), e.ETag)
	}
	return xxh3.HashString128(e.Bucket + "\x00" + version + "\x00" + e.Key)
}

func nameOfKey(e *Entry) xxh3.Uint128 { return xxh3.HashString128(e.Bucket + "\x00" + e.Key) }

// openList begins a list in dir with what came before, as far as has says that it is still there.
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

// lockDir sees to it that a directory is of one run alone, until the result is closed.
func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("another rescue writes to %s: wait for its end, or choose another directory", dir), f.Close())
	}
	return f, nil // some file systems have no locks
}

// rewrite replaces the list by the entries that keep wants, and leaves it open for more.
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
		if json.Unmarshal(line, e) != nil { // the last one may be cut short by a power cut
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
		_, _ = w.Write(line) // Flush has the error
		_ = w.WriteByte('\n')
	}
	return lines.Err()
}

// know notes what came before.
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

// has reports whether a version came before, or of null versions a later one.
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

// partly says what did not come of a version that came before; "" if all did.
func (l *list) partly(e *Entry) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reasons[nameOf(e)]
}

// still reports whether a version came sealed before.
func (l *list) still(e *Entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sealed[nameOf(e)]
}

// brought reports whether an earlier run brought a version, which is not the same as has for null versions that were replaced.
func (l *list) brought(e *Entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, came := l.came[nameOf(e)]
	replaced := e.Version == nullVersion && max(l.nulls[nameOfKey(e)], l.later[nameOfKey(e)]) > e.Modified.UnixMilli()
	return (came || l.sealed[nameOf(e)]) && !replaced
}

// withdraw gives the entry of a version that came before another state.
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
		if e.State != Came { // the file that came sealed is worth more, and its record opens it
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

// flush first makes durable what the entries say.
func (l *list) flush() error {
	if len(l.pending) == 0 {
		return nil
	}
	if err := l.target.Sync(); err != nil {
		return err
	}
	w := bufio.NewWriter(l.file)
	for _, line := range l.pending {
		_, _ = w.Write(line) // Flush has the error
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
			l.there(e) // corrects the name of its file
			if gone != nil && (e.State == Came || e.State == Sealed) {
				e.State, e.Reason = gone.State, gone.Reason
			}
			return e.State != Sealed || !l.opened[nameOf(e)]
		})
	}
	if err == nil { // files may have moved without a new entry, and the list was renamed
		err = errors.Join(l.target.Sync(), vfs.OS{}.SyncDir(l.dir))
	}
	return errors.Join(err, l.file.Close(), l.lock.Close())
}
