package drive

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/disks"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
)

const (
	minReserve = 256 << 20
	maxReserve = 4 << 30
	// statfsTTL is how long a statfs result is cached. Bytes written in the meantime are subtracted
	// from it.
	spaceFor = time.Second
	// statfsTimeout is how long callers wait for statfs. It may never return on a hung disk, and
	// shard placement queries every drive.
	spacePatience = 100 * time.Millisecond
	// hysteresisShare requires a quarter of the reserve to be free, on top of the reserve itself,
	// before a full drive accepts shards again.
	easeShare = 4
)

// spaceTracker tracks the free space of a drive's file system.
type space struct {
	fs      vfs.FS
	path    string
	reserve int64
	pool    uint64 // see disks.Location

	qgroup    string                    // see btrfsQgroup; empty on other file systems
	committed atomic.Pointer[time.Time] // when commitIfLowSpace last started a commit

	mu     sync.Mutex
	last   vfs.Space
	inodes uint64 // see limitByInodes
	asked  time.Time
	taken  int64 // bytes written since refreshedAt
	owed   int64 // bytes allocated to shards but not yet written; an upload may take hours
	full   bool  // set below the reserve, cleared at resumeThreshold
	failed error
	asking chan struct{} // closed when the running statfs returns; nil if none is running
	since  time.Time     // when the running statfs started
}

func (s *space) init(cfg Config) error {
	s.fs, s.path, s.reserve = cfg.FS, cfg.Path, cfg.ReserveBytes
	s.pool = disks.Locate(s.path).Pool
	var err error
	if isBtrfs(s.path) {
		s.qgroup, err = btrfsQgroup(s.path)
	}
	if err == nil {
		s.last, err = s.blocks()
	}
	if err != nil {
		return fmt.Errorf("drive: get free space of %s: %w", s.path, err)
	}
	if s.reserve == 0 {
		s.reserve = min(max(s.last.Total/100, minReserve), maxReserve)
	}
	s.commitIfShort(s.last.Free)
	s.last.Free, s.inodes = s.limitByInodes(s.last.Free)
	s.asked = time.Now()
	return nil
}

// statfs returns the size and free space of the file system, limited by any btrfs quota.
func (s *space) blocks() (vfs.Space, error) {
	now, err := s.fs.Space(s.path)
	if err != nil || s.qgroup == "" {
		return now, err
	}
	return limitByQgroup(now, s.qgroup)
}

// commitIfLowSpace makes btrfs account for deleted files promptly while free space is low.
func (s *space) commitIfShort(free int64) {
	if s.qgroup == "" || free >= tightReserves*s.reserve {
		return
	}
	last, now := s.committed.Load(), time.Now()
	if (last == nil || now.Sub(*last) >= spaceFor) && s.committed.CompareAndSwap(last, &now) {
		go startBtrfsCommit(s.path)
	}
}

// queryUsage queries the file system for its size and free space. See limitByInodes for the inodes
// result.
func (s *space) look() (now vfs.Space, inodes uint64, err error) {
	if now, err = s.blocks(); err != nil {
		return now, 0, err
	}
	s.commitIfShort(now.Free)
	now.Free, inodes = s.limitByInodes(now.Free)
	return now, inodes, nil
}

// usage returns the size and estimated free space of the file system.
func (s *space) now() vfs.Space {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(spaceFor)
	return vfs.Space{Total: s.last.Total, Free: max(0, s.last.Free-s.taken), Device: s.last.Device}
}

// freeBytes returns the free space as of at most maxAge ago, or the last known value if statfs does
// not return in time.
func (s *space) free(age time.Duration) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(age)
	return s.last.Free, s.failed
}

// refresh queries the file system if the cached result is older than maxAge. The caller must hold
// s.mu, which is released while waiting.
func (s *space) refresh(age time.Duration) {
	if time.Since(s.asked) < age {
		return
	}
	if s.asking == nil {
		s.asking, s.since = make(chan struct{}), time.Now()
		go s.ask(s.asking)
	}
	answered, patience := s.asking, spacePatience-time.Since(s.since)
	if patience <= 0 {
		return
	}
	s.mu.Unlock()
	defer s.mu.Lock()
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-answered:
	case <-timer.C:
	}
}

func (s *space) ask(answered chan struct{}) {
	now, inodes, err := s.look()
	s.mu.Lock()
	defer s.mu.Unlock()
	defer close(answered)
	if s.asking != answered { // invalidate was called in the meantime
		return
	}
	if s.asking, s.failed = nil, err; err == nil {
		s.last, s.inodes, s.asked, s.taken = now, inodes, time.Now(), 0
	}
}

// invalidate discards the cached result, so that the next query calls statfs.
func (s *space) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked, s.asking = time.Time{}, nil
}

// resumeThreshold returns the free space at which a full drive accepts shards again.
func (s *space) eased() int64 { return s.reserve + s.reserve/easeShare }

// readOnly reports whether free space has fallen below the reserve and not yet recovered to
// resumeThreshold. The hysteresis keeps the state from flapping with each write or deletion,
// because all nodes react to every change.
func (s *space) readOnly() bool {
	free := s.now().Free
	s.mu.Lock()
	defer s.mu.Unlock()
	s.full = free < s.reserve || s.full && free < s.eased()
	return s.full
}

// ReadOnly reports whether only reserved space is left. Other writers, such as group replicas, must
// then accept only operations that free space. The call is cheap, and the result may be up to a
// second old.
func (d *Drive) ReadOnly() bool { return d.space.readOnly() || d.ballast.Limited() != nil }

// allocate sets aside n bytes for a shard until they are written or released. It returns kind.Full
// if there is not enough space.
func (s *space) admit(n int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(spaceFor)
	if s.failed != nil {
		return s.failed
	}
	if s.last.Free-s.taken-s.owed-n < s.reserve {
		return kind.New(kind.Full, "drive: %s: %d bytes free, of which %d are allocated to writes in progress and %d are reserved",
			s.path, s.last.Free-s.taken, s.owed, s.reserve)
	}
	s.owed += n
	return nil
}

// recordWritten records that n allocated bytes have been written to the file system.
func (s *space) wrote(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owed -= n
	s.taken += n
}

// release returns n allocated bytes that will not be written.
func (s *space) release(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owed -= n
}
