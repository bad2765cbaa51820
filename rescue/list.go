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
	ListFileName = "versions.jsonl"
	// The target and the list are synced when maxPendingEntries entries are pending or
	// flushInterval has elapsed, whichever comes first. This limits the work that is repeated after
	// a crash.
	maxPendingEntries = 10_000
	flushInterval     = 5 * time.Second
	maxLineSize       = 64 << 20 // large enough for a manifest with 10,000 encrypted parts
)

// versionList manages the list file and indexes the results of earlier runs.
type versionList struct {
	dir            string
	target         Target
	existsInTarget func(*Entry) bool
	file           *os.File
	lock           *os.File
	space          *scratchSpace // holds the maps below; check its error before acting on a result
	toWithdraw     entryQueue    // deleted versions that an earlier run saved
	resumed        bool          // an earlier run saved at least one version

	mu sync.Mutex
	// recovered maps each recovered version to the number of newer versions of its key, as recorded
	// in the list file.
	recovered    *diskMap[int]
	newer        *diskMap[int]    // updated numbers of newer versions, where they differ from the list file
	reasons      *diskMap[string] // why a version was only partially recovered
	nullModTimes *diskMap[int64]  // by key: modification time of the latest recovered null version
	// newNullModTimes is like nullModTimes, but covers the null versions that this run recovered to
	// replace older null versions.
	newNullModTimes *diskMap[int64]
	sealed          *diskMap[bool]
	decrypted       *diskMap[bool]   // previously sealed versions that this run decrypted
	deleted         *diskMap[*Entry] // previously saved versions that turned out to be deleted
	rewrappedMs     *diskMap[int64]  // Entry.RewrappedMs in the list file, unless it is 0
	rotated         *diskMap[*Entry] // the new RewrappedMs and Record of versions whose envelope this run updated
	stale           bool             // entries from earlier runs must be rewritten
	pending         [][]byte
	flushed         time.Time
}

// versionHash returns a hash that identifies the version. All null versions of a key have the same
// ID, so their hash also includes the modification time and ETag.
func versionHash(e *Entry) xxh3.Uint128 {
	version := e.Version
	if version == nullVersion {
		version = fmt.Sprintf("%s %d %s", version, e.Modified.UnixMilli(), e.ETag)
	}
	return xxh3.HashString128(e.Bucket + "\x00" + version + "\x00" + e.Key)
}

func keyHash(e *Entry) xxh3.Uint128 { return xxh3.HashString128(e.Bucket + "\x00" + e.Key) }

// openList opens or creates the version list in dir. Entries for previously saved versions are
// dropped unless existsInTarget returns true for them.
func openList(dir string, ident listIdentity, target Target, existsInTarget func(*Entry) bool) (*versionList, error) {
	if err := os.MkdirAll(dir, privateDirMode); err != nil {
		return nil, err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	if err := ident.verifyOrCreate(dir); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	s := &scratchSpace{dir: dir}
	l := &versionList{
		dir: dir, target: target, existsInTarget: existsInTarget, lock: lock, flushed: time.Now(), space: s, toWithdraw: entryQueue{space: s},
		recovered: newDiskMap[int](s), newer: newDiskMap[int](s), reasons: newDiskMap[string](s), nullModTimes: newDiskMap[int64](s),
		newNullModTimes: newDiskMap[int64](s), sealed: newDiskMap[bool](s), decrypted: newDiskMap[bool](s), deleted: newDiskMap[*Entry](s),
		rewrappedMs: newDiskMap[int64](s), rotated: newDiskMap[*Entry](s),
	}
	err = l.rewrite(func(e *Entry) bool {
		if e.State != Recovered && e.State != Sealed || !existsInTarget(e) {
			return false
		}
		l.indexEntry(e)
		l.resumed = true
		return true
	})
	if err != nil {
		return nil, errors.Join(err, s.close(), lock.Close())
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

// rewrite atomically replaces the list file with a copy that contains only the entries for which
// keep returns true. It leaves the file open for appending.
func (l *versionList) rewrite(keep func(*Entry) bool) error {
	path := filepath.Join(l.dir, ListFileName)
	next, err := os.OpenFile(path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, privateFileMode)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(next)
	if err := errors.Join(copyEntries(path, w, keep), l.space.err(), w.Flush(), next.Sync()); err != nil {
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
	lines.Buffer(nil, maxLineSize)
	for lines.Scan() {
		e, line := &Entry{}, lines.Bytes()
		if json.Unmarshal(line, e) != nil { // a power failure may have truncated the last line
			continue
		}
		file, newer, newest, state, rewrappedMs := e.File, e.Newer, e.Newest, e.State, e.RewrappedMs
		if !keep(e) {
			continue
		}
		if e.File != file || e.Newer != newer || e.Newest != newest || e.State != state || e.RewrappedMs != rewrappedMs {
			if line, err = json.Marshal(e); err != nil {
				return err
			}
		}
		_, _ = w.Write(line) // errors are reported by Flush
		_ = w.WriteByte('\n')
	}
	return lines.Err()
}

// indexEntry adds an entry from an earlier run to the indexes.
func (l *versionList) indexEntry(e *Entry) {
	if e.loadRewrappedMs(); e.RewrappedMs > 0 {
		l.rewrappedMs.set(versionHash(e), e.RewrappedMs)
	}
	if e.State == Sealed {
		l.sealed.set(versionHash(e), true)
		return
	}
	l.recovered.set(versionHash(e), e.Newer)
	if e.Reason != "" {
		l.reasons.set(versionHash(e), e.Reason)
	}
	if e.Version == nullVersion {
		l.nullModTimes.set(keyHash(e), max(l.nullModTimes.get(keyHash(e)), e.Modified.UnixMilli()))
	}
}

// wasRecovered reports whether an earlier run recovered e. For a null version, it also returns true
// if an earlier run recovered a later null version of the same key.
func (l *versionList) wasRecovered(e *Entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := versionHash(e)
	newer, recovered := l.recovered.lookup(name)
	if recovered && newer != e.Newer {
		l.newer.set(name, e.Newer)
		l.stale = true
	}
	return recovered || e.Version == nullVersion && l.nullModTimes.get(keyHash(e)) > e.Modified.UnixMilli()
}

// partialReason returns the reason why an earlier run recovered e only partially, or "" if it was
// recovered completely.
func (l *versionList) partialReason(e *Entry) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reasons.get(versionHash(e))
}

// wasSavedSealed reports whether an earlier run saved e in encrypted form.
func (l *versionList) wasSavedSealed(e *Entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sealed.get(versionHash(e))
}

// isInTarget reports whether an earlier run wrote e to the target. Unlike wasRecovered, it returns
// false for a null version that has since been replaced.
func (l *versionList) isInTarget(e *Entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, recovered := l.recovered.lookup(versionHash(e))
	replaced := e.Version == nullVersion && max(l.nullModTimes.get(keyHash(e)), l.newNullModTimes.get(keyHash(e))) > e.Modified.UnixMilli()
	return (recovered || l.sealed.get(versionHash(e))) && !replaced
}

// wasRotated reports whether the SSE-C key of e is newer than the key that the version had when an
// earlier run saved it.
func (l *versionList) wasRotated(e *Entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := versionHash(e)
	_, recovered := l.recovered.lookup(name)
	return (recovered || l.sealed.get(name)) && e.RewrappedMs > l.rewrappedMs.get(name)
}

// markRotated records that a previously saved version now has the envelope of e. The version's
// entry is updated when the list is closed.
func (l *versionList) markRotated(e *Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rotated.set(versionHash(e), &Entry{State: e.State, RewrappedMs: e.RewrappedMs, Record: e.Record})
	l.stale = true
}

// markWithdrawn records that a previously saved version was withdrawn. When the list is closed, the
// version's entry is updated to the state of e.
func (l *versionList) markWithdrawn(e *Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deleted.set(versionHash(e), &Entry{State: e.State, Reason: e.Reason})
	l.stale = true
}

func (l *versionList) add(e *Entry) error {
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stale = l.stale || e.movedOlderFile
	if key := keyHash(e); e.State == Recovered && e.Version == nullVersion && l.nullModTimes.get(key) > 0 {
		l.newNullModTimes.set(key, e.Modified.UnixMilli())
	}
	if name := versionHash(e); l.sealed.get(name) {
		if e.State != Recovered { // keep the existing entry: its manifest is needed to decrypt the saved file
			return nil
		}
		l.decrypted.set(name, true)
		l.stale = true
	}
	return errors.Join(l.write(append(line, '\n')), l.space.err())
}

func (l *versionList) write(line []byte) error {
	l.pending = append(l.pending, line)
	if len(l.pending) < maxPendingEntries && time.Since(l.flushed) < flushInterval {
		return nil
	}
	return l.flush()
}

// flush writes the pending entries. It syncs the target first, so that the list never refers to
// data that is not durable.
func (l *versionList) flush() error {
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

func (l *versionList) close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.flush()
	if err == nil && l.stale {
		err = l.rewrite(func(e *Entry) bool {
			if newer, ok := l.newer.lookup(versionHash(e)); ok {
				e.Newer, e.Newest = newer, e.Newest || newer == 0
			}
			if r := l.rotated.get(versionHash(e)); r != nil && e.State == r.State {
				e.RewrappedMs, e.Record = r.RewrappedMs, r.Record
			}
			gone := l.deleted.get(versionHash(e))
			e.Newest = e.Newest && gone == nil
			l.existsInTarget(e) // updates e.File if the file has moved
			if gone != nil && (e.State == Recovered || e.State == Sealed) {
				e.State, e.Reason = gone.State, gone.Reason
			}
			return e.State != Sealed || !l.decrypted.get(versionHash(e))
		})
	}
	// Sync both the target directory and the list directory. Files in the target may have been
	// moved without a new list entry, and the list file has been renamed.
	if err == nil {
		err = errors.Join(l.target.Sync(), vfs.OS{}.SyncDir(l.dir))
	}
	return errors.Join(err, l.space.close(), l.file.Close(), l.lock.Close())
}
