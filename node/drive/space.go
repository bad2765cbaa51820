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
	// spaceFor is how long a statfs is believed, less what was written since.
	spaceFor = time.Second
	// spacePatience is how long anybody waits for a statfs. On a disk that hangs it may not return, and all who place shards ask each drive.
	spacePatience = 100 * time.Millisecond
	// easeShare of the reserve must be free besides it before a drive that was full takes shards again: a quarter.
	easeShare = 4
)

// space watches the room of the file system.
type space struct {
	fs      vfs.FS
	path    string
	reserve int64
	pool    uint64 // see disks.Location

	qgroup    string                    // see btrfsQgroup; empty on other file systems
	committed atomic.Pointer[time.Time] // when commitIfShort last started a commit

	mu     sync.Mutex
	last   vfs.Space
	inodes uint64 // see look
	asked  time.Time
	taken  int64 // since asked
	owed   int64 // to shards that were admitted and are not written yet: an upload may take hours
	full   bool  // the reserve was reached, and little has become free since
	failed error
	asking chan struct{} // closed when the statfs under way returns; nil: there is none
	since  time.Time     // it is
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
		return fmt.Errorf("drive: room of %s: %w", s.path, err)
	}
	if s.reserve == 0 {
		s.reserve = min(max(s.last.Total/100, minReserve), maxReserve)
	}
	s.commitIfShort(s.last.Free)
	s.last.Free, s.inodes = s.limitByInodes(s.last.Free)
	s.asked = time.Now()
	return nil
}

// blocks returns the size and the free space of the file system, within the quota of btrfs.
func (s *space) blocks() (vfs.Space, error) {
	now, err := s.fs.Space(s.path)
	if err != nil || s.qgroup == "" {
		return now, err
	}
	return limitByQgroup(now, s.qgroup)
}

// commitIfShort makes btrfs account for deleted files promptly while space is short.
func (s *space) commitIfShort(free int64) {
	if s.qgroup == "" || free >= tightReserves*s.reserve {
		return
	}
	last, now := s.committed.Load(), time.Now()
	if (last == nil || now.Sub(*last) >= spaceFor) && s.committed.CompareAndSwap(last, &now) {
		go startBtrfsCommit(s.path)
	}
}

// look queries the file system. For inodes, see limitByInodes.
func (s *space) look() (now vfs.Space, inodes uint64, err error) {
	if now, err = s.blocks(); err != nil {
		return now, 0, err
	}
	s.commitIfShort(now.Free)
	now.Free, inodes = s.limitByInodes(now.Free)
	return now, inodes, nil
}

// now is the room of the file system.
func (s *space) now() vfs.Space {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(spaceFor)
	return vfs.Space{Total: s.last.Total, Free: max(0, s.last.Free-s.taken), Device: s.last.Device}
}

// free is what the file system had free at most so long ago, if it answers.
func (s *space) free(age time.Duration) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(age)
	return s.last.Free, s.failed
}

// refresh asks the file system if the last answer is older than age. s.mu is held, but not while it waits.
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
	if s.asking != answered { // forget came in between
		return
	}
	if s.asking, s.failed = nil, err; err == nil {
		s.last, s.inodes, s.asked, s.taken = now, inodes, time.Now(), 0
	}
}

// forget makes the next question go to the file system.
func (s *space) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked, s.asking = time.Time{}, nil
}

// eased is how much must be free before a drive that was full takes shards again.
func (s *space) eased() int64 { return s.reserve + s.reserve/easeShare }

// readOnly reports whether the reserve is reached, or was and hardly more is free now: all nodes act on each change of it,
// which should not come with every shard that is written or deleted.
func (s *space) readOnly() bool {
	free := s.now().Free
	s.mu.Lock()
	defer s.mu.Unlock()
	s.full = free < s.reserve || s.full && free < s.eased()
	return s.full
}

// ReadOnly reports whether the reserve is reached. What else writes to the drive (group replicas)
// must then take nothing but what frees space. Cheap: the answer is up to a second old.
func (d *Drive) ReadOnly() bool { return d.space.readOnly() || d.ballast.Limited() != nil }

// admit keeps n bytes for a shard until they are written or released, or says that there is no room.
func (s *space) admit(n int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(spaceFor)
	if s.failed != nil {
		return s.failed
	}
	if s.last.Free-s.taken-s.owed-n < s.reserve {
		return kind.New(kind.Full, "drive: %s: %d bytes free, %d of them for shards under way, %d are reserved",
			s.path, s.last.Free-s.taken, s.owed, s.reserve)
	}
	s.owed += n
	return nil
}

// wrote takes n bytes off what is owed: the file system has them now.
func (s *space) wrote(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owed -= n
	s.taken += n
}

// release takes n bytes off what is owed: nobody will write them.
func (s *space) release(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owed -= n
}
