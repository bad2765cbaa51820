package drive

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync"
	"time"

	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/drive/log"
)

const (
	readErrorsName = "read-errors"
	// maxReadErrors is the number of locations at which counting stops. It limits the size of the
	// file, which is rewritten for each new location.
	maxReadErrors = 1000
	// maxReadErrorsBytes limits how much of that file is loaded.
	maxReadErrorsBytes = 1 << 20
)

// readErrors tracks the locations at which reads have failed. Counting locations instead of reads
// keeps one bad sector in a popular object from looking like a failing disk.
type readErrors struct {
	mu     sync.Mutex
	seenAt map[string]time.Time
	saveMu sync.Mutex // held during file access; Status must not wait for it
	loaded bool       // guarded by saveMu
}

// count discards the expired locations, and returns the number of the others.
func (r *readErrors) count() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	cutoff := time.Now().AddDate(0, 0, -node.ReadErrorDays)
	maps.DeleteFunc(r.seenAt, func(_ string, at time.Time) bool { return at.Before(cutoff) })
	return int64(len(r.seenAt))
}

// add records a location, and returns the new contents of the file. It returns nil if the location
// is already known or the limit has been reached.
func (r *readErrors) add(location string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.seenAt[location]; known || len(r.seenAt) >= maxReadErrors {
		return nil
	}
	if r.seenAt == nil {
		r.seenAt = make(map[string]time.Time)
	}
	r.seenAt[location] = time.Now().UTC()
	content, _ := json.Marshal(r.seenAt) // cannot fail for this type
	return content
}

// loadReadErrors loads the saved locations on the first call. They only inform the operator, so a
// damaged file is ignored.
func (d *Drive) loadReadErrors() {
	r := &d.readErrors
	r.saveMu.Lock()
	defer r.saveMu.Unlock()
	if r.loaded {
		return
	}
	r.loaded = true
	if content, err := vfs.ReadFile(d.cfg.FS, d.path(readErrorsName), maxReadErrorsBytes); err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		_ = json.Unmarshal(content, &r.seenAt)
	}
}

// recordReadError counts and logs a failed read, once per location. Unless err wraps a
// *vfs.ReadError, its text identifies the location.
func (d *Drive) recordReadError(err error) {
	location := err.Error()
	if e, ok := errors.AsType[*vfs.ReadError](err); ok {
		location = fmt.Sprintf("%s/%s:%d", filepath.Base(filepath.Dir(e.Path)), filepath.Base(e.Path), e.Offset)
	}
	d.loadReadErrors()
	d.readErrors.saveMu.Lock()
	defer d.readErrors.saveMu.Unlock()
	content := d.readErrors.add(location)
	if content == nil {
		return
	}
	d.log.Warn("cannot read a part of the disk", "error", err)
	if err := d.writeFile(readErrorsName, content); err != nil {
		d.log.Warn("cannot save the count of read errors", "error", err)
	}
}

// isBadSector reports whether err is a failed read on a disk that otherwise works, and counts it if
// so. A probe that fails for lack of space or file descriptors is no evidence of an outage.
func (d *Drive) isBadSector(err error) bool {
	if !errors.Is(err, vfs.ErrUnreadable) || !IsDeviceError(err) || d.Failed() != nil || IsDeviceError(d.probeDisk()) {
		return false
	}
	d.recordReadError(err)
	return true
}

// skipBadSector is a log.SkipFunc that continues after a bad sector, but not during an outage.
func (d *Drive) skipBadSector(_, _ log.Pos, cause error) error {
	if d.isBadSector(cause) {
		return nil
	}
	return cause
}
