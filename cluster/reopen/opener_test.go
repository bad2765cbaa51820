package reopen

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/slowtest"
	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/drive"
	"holdfast/node/drive/log"
)

// stepTimeout is the maximum time that a test waits for one step.
const patience = 2 * time.Minute

// testNode is a single-node cluster with one drive.
type single struct {
	t       *testing.T
	opener  Opener
	served  chan *drive.Drive  // receives each drive that is put into service
	refuse  func() error       // returns the error for the next Reopen, or nil
	fs      vfs.FS             // file system of the drive
	others  []node.Status      // drives of other nodes
	needed  error              // error returned by CheckRemovable
	spare   func(uint32) error // overrides removalErr if set
	asked   func()             // called on each call to CheckRemovable
	opened  func(*drive.Drive) // called at the end of each Reopen
	mu      sync.Mutex
	current *drive.Drive
}

func newSingle(t *testing.T) *single {
	t.Helper()
	return newSingleOn(t, vfs.OS{})
}

func newSingleOn(t *testing.T, fs vfs.FS) *single {
	t.Helper()
	s := &single{t: t, fs: fs, served: make(chan *drive.Drive, 100), refuse: func() error { return nil }}
	var err error
	if s.current, err = s.open(t.Context(), t.TempDir(), true); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.opener.Stop()
		if err := s.current.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func (s *single) open(ctx context.Context, path string, create bool) (*drive.Drive, error) {
	return drive.Open(ctx, drive.Config{Path: path, Cluster: id.Cluster{1}, Create: create, ReserveBytes: 1 << 20, FS: s.fs, OnDamage: s.opener.Suspect})
}

func (s *single) start() {
	s.opener.SetScheme(erasure.Scheme{K: 1})
	s.opener.Start(Config{
		Drives: s, Groups: s, Fleet: func() []node.Status { return append(slices.Clone(s.others), s.current.Status()) },
		Serve: func(d *drive.Drive) { s.served <- d }, Logger: slog.New(slog.DiscardHandler),
	})
}

func (s *single) Find(d id.Drive) *drive.Drive {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current.ID() != d {
		return nil
	}
	return s.current
}

func (s *single) Release(id.Drive) error { return nil }

func (s *single) Reopen(ctx context.Context, old *drive.Drive) (*drive.Drive, error) {
	if err := s.refuse(); err != nil {
		return nil, err
	}
	fresh, err := s.open(ctx, old.Status().Path, false)
	if err == nil {
		s.mu.Lock()
		s.current = fresh
		s.mu.Unlock()
		if s.opened != nil {
			s.opened(fresh)
		}
	}
	return fresh, err
}

func (s *single) Spare(_ context.Context, group uint32, _ id.Drive) error {
	if s.asked != nil {
		s.asked()
	}
	if s.spare != nil {
		return s.spare(group)
	}
	return s.needed
}

func (s *single) next() *drive.Drive {
	s.t.Helper()
	select {
	case d := <-s.served:
		return d
	case <-time.After(patience):
		s.t.Fatal("timed out waiting for the drive to return to service")
		return nil
	}
}

func errFull() error { return kind.New(kind.Full, "injected out-of-space error") }

// noSpace is a fault that makes the file system report no free space.
func noSpace(c vfs.Call) vfs.Fault {
	if c.Op == vfs.OpSpace {
		return vfs.Fault{Space: &vfs.Space{Total: 1 << 40}}
	}
	return vfs.Fault{}
}

// The scrub must neither wait for free space nor open the drive a second time.
func TestScrubSkipsFullDrive(t *testing.T) {
	t.Parallel()
	s := newSingle(t)
	s.start()
	old := s.current
	s.opener.busy <- struct{}{} // keeps the drive offline
	old.Fail(errFull())
	scrubbed := make(chan error, 1)
	go func() { scrubbed <- s.opener.Examine(t.Context(), old.ID()) }()
	select {
	case err := <-scrubbed:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(patience):
		t.Error("the scrub is blocked waiting for free space")
	}
	<-s.opener.busy
	if d := s.next(); d == old || d.Failed() != nil {
		t.Errorf("the drive is still offline: %v", d.Failed())
	}
}

// Other processes may use up the free space before the drive has opened.
func TestFullDriveIsTriedAgain(t *testing.T) {
	t.Parallel()
	s := newSingle(t)
	tries := 0
	s.refuse = func() error {
		if tries++; tries < 3 {
			return errFull()
		}
		return nil
	}
	s.current.Fail(errFull()) // a failure before Start must still be handled
	s.start()
	for range 2 {
		if d := s.next(); !d.OutOfRoom() {
			t.Error("the drive is in service although it did not open")
		}
	}
	if d := s.next(); d.Failed() != nil {
		t.Errorf("the drive is still offline: %v", d.Failed())
	}
	if n := s.opener.Healed(); n != 0 {
		t.Errorf("%d drives counted as repaired, want 0", n)
	}
}

// The free space check must use the drive's own file system and reserve. A drive that is closed
// without free space never reopens.
func TestRoomIsThatOfTheDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewFaulty(vfs.OS{}, nil)
		s := newSingleOn(t, fs)
		s.start()
		fs.Decide(noSpace)
		s.current.Fail(errFull())
		time.Sleep(time.Minute)
		fs.Decide(nil)
		if d := s.next(); d.Failed() != nil {
			t.Errorf("the drive is still offline: %v", d.Failed())
		}
	})
}

// corruptRaftLog writes a Raft log and corrupts a byte in the middle of it.
func (s *single) corrupt() {
	s.t.Helper()
	l, err := s.current.OpenRaftLog(func(log.Pos, uint8, []byte) error { return nil })
	if err != nil {
		s.t.Fatal(err)
	}
	for range 10 {
		written := make(chan error, 1)
		l.Append(1, [][]byte{make([]byte, 1000)}, func(_ log.Pos, err error) { written <- err })
		if err := <-written; err != nil {
			s.t.Fatal(err)
		}
	}
	s.flip()
}

// flipRaftLogByte inverts one byte of the Raft log. A second call restores it.
func (s *single) flip() {
	s.t.Helper()
	files, err := filepath.Glob(filepath.Join(s.current.Status().Path, "raft", "*"))
	if err != nil || len(files) == 0 {
		s.t.Fatal(files, err)
	}
	f, err := os.OpenFile(files[0], os.O_RDWR, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, 3000); err != nil {
		s.t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{^b[0]}, 3000); err != nil {
		s.t.Fatal(err)
	}
}

// A failed drive serves no requests, so it is reopened without the consent of the groups.
func TestDriveThatIsOutIsOpenedAgain(t *testing.T) {
	s := newSingle(t)
	s.start()
	s.needed = errors.New("no majority without it")
	old := s.current
	s.corrupt()
	old.Fail(errors.New("a read detected corruption"))
	s.opener.Suspect(old.ID(), nil)
	if d := s.next(); d == old || d.Failed() != nil {
		t.Errorf("the drive is still offline: %v", d.Failed())
	}
}

// The drive must be repaired even if the groups need it for hours first.
func TestNeededDriveIsRepairedInTheEnd(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSingle(t)
		s.others = []node.Status{{ID: id.Drive{9}}}
		free := time.Now().Add(5 * time.Hour)
		s.spare = func(uint32) error {
			if time.Now().Before(free) {
				return errors.New("no majority without it")
			}
			return nil
		}
		s.start()
		s.corrupt()
		s.opener.Suspect(s.current.ID(), nil)
		time.Sleep(time.Until(free))
		if d := s.next(); d.Failed() != nil {
			t.Errorf("the drive is offline: %v", d.Failed())
		}
	})
}

// A corrupt drive that has to stay in service must not hold the reopen slot.
func TestDriveThatWaitsHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	s := newSingle(t)
	s.start()
	asked := make(chan struct{}, 1000)
	s.asked = func() { asked <- struct{}{} }
	s.needed = errors.New("no majority without it")
	s.others = []node.Status{{ID: id.Drive{9}}}
	s.corrupt()
	s.opener.Suspect(s.current.ID(), nil)
	for range 2 {
		<-asked
	}
	select {
	case s.opener.busy <- struct{}{}:
		<-s.opener.busy
	case <-time.After(patience):
		t.Error("no other drive can be repaired")
	}
}

func TestDriveOpensWhenThereIsRoom(t *testing.T) {
	t.Parallel()
	s := newSingle(t)
	s.start()
	path, tries := filepath.Join(t.TempDir(), "late"), 0
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	s.opener.OpenWhenRoom(drive.Config{Path: path}, func(ctx context.Context) (*drive.Drive, error) {
		if tries++; tries < 3 {
			return nil, errFull()
		}
		return s.open(ctx, path, true)
	})
	d := s.next()
	if d.Status().Path != path || tries != 3 {
		t.Errorf("%s is in service after %d attempts", d.Status().Path, tries)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}

// The drive is marked as suspect again before its repair has finished.
func TestDamageDuringRepairIsNotForgotten(t *testing.T) {
	s := newSingle(t)
	opened, goOn := make(chan *drive.Drive, 2), make(chan struct{})
	s.opened = func(d *drive.Drive) {
		opened <- d
		select {
		case <-goOn:
		case <-t.Context().Done():
		}
	}
	s.start()
	old := s.current
	s.corrupt()
	old.Fail(errors.New("a read detected corruption"))
	s.opener.Suspect(old.ID(), nil)
	fresh := <-opened
	if err := fresh.ResetRaftLog(); err != nil {
		t.Fatal(err)
	}
	s.corrupt()
	fresh.Fail(errors.New("a read detected new corruption"))
	s.opener.Suspect(old.ID(), nil)
	close(goOn)
	if first, second := s.next(), s.next(); first != fresh || second.Failed() != nil {
		t.Errorf("the drive is still offline: %v", second.Failed())
	}
}
