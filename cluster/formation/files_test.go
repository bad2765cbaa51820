package formation

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"testing"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/vfs"
	"holdfast/proto/formpb"
)

func newRand(seed uint64) *rand.ChaCha8 { return rand.NewChaCha8([32]byte{byte(seed)}) }

func mustLoadNodeID(t *testing.T, fsys vfs.FS, seed uint64, dirs ...string) id.Node {
	t.Helper()
	n, err := LoadOrCreateNodeID(fsys, dirs, newRand(seed))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestNodeIDIsStable(t *testing.T) {
	mem := vfs.NewMem()
	a := mustLoadNodeID(t, mem, 1, "/d1", "/d2", "/d3")
	if a == (id.Node{}) || mustLoadNodeID(t, mem, 2, "/d3", "/d2", "/d1") != a {
		t.Fatal("the ID changed on the second start")
	}
	// Simulate a power failure right after the ID was returned.
	for seed := range uint64(20) {
		if after := mem.Crash(rand.New(rand.NewPCG(seed, 0))); mustLoadNodeID(t, after, 3, "/d1", "/d2", "/d3") != a {
			t.Fatal("it did not survive a power cut")
		}
	}
	if mustLoadNodeID(t, mem, 4, "/d1", "/new", "/new2") != a { // the other two directories were replaced
		t.Fatal("the ID changed after two of three directories were replaced")
	}
	if b := mustLoadNodeID(t, mem, 5, "/wiped"); b == a {
		t.Fatal("a wiped node kept its ID")
	}
}

// TestNodeIDFollowsMajority checks that a directory moved from another node takes on the ID of its
// new node.
func TestNodeIDFollowsMajority(t *testing.T) {
	mem := vfs.NewMem()
	a, b := mustLoadNodeID(t, mem, 1, "/a1", "/a2"), mustLoadNodeID(t, mem, 2, "/b1", "/b2", "/b3")
	if got := mustLoadNodeID(t, mem, 3, "/b3", "/a1", "/a2"); got != a {
		t.Fatalf("%s, a is %s, b is %s", got, a, b)
	}
	if got := mustLoadNodeID(t, mem, 3, "/b3"); got != a {
		t.Fatal("the moved directory still has the ID of its previous node")
	}
	if got := mustLoadNodeID(t, mem, 4, "/b1", "/a1"); got == a || got == b {
		t.Fatal("an existing ID was reused after a tie")
	}
}

// TestUnreadableDirectory checks that no new ID is generated while an unreadable directory might
// contain the old one.
func TestUnreadableDirectory(t *testing.T) {
	mem := vfs.NewMem()
	a := mustLoadNodeID(t, mem, 1, "/d1", "/d2")
	broken := brokenFS{mem, "/d2"}
	if mustLoadNodeID(t, broken, 2, "/d1", "/d2") != a {
		t.Fatal("a failed drive changes the node")
	}
	if n, err := LoadOrCreateNodeID(broken, []string{"/new", "/d2"}, newRand(3)); err == nil {
		t.Fatalf("generated new ID %s although a directory is unreadable", n)
	}
	f := FileStore{broken, []string{"/d1", "/d2"}}
	if err := f.Save(&formpb.Saved{Sequence: 1}); err == nil {
		t.Error("a Save that failed on one drive is reported as done")
	}
	if s, err := f.Load(); err != nil || s.GetSequence() != 1 {
		t.Error(s, err)
	}
	if _, err := (FileStore{broken, []string{"/d2"}}).Load(); err == nil {
		t.Error("Load succeeded although no directory is readable")
	}
	if err := vfs.ReplaceFile(mem, "/d3", stateFileName, []byte(`{"format":2}`)); err != nil {
		t.Fatal(err)
	}
	if _, err := (FileStore{mem, []string{"/d1", "/d3"}}).Load(); err == nil {
		t.Error("a newer format was read")
	}
	if err := vfs.ReplaceFile(mem, "/d3", nodeFileName, []byte(`{"format":2,"node":"00"}`)); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadOrCreateNodeID(mem, []string{"/d3"}, newRand(3)); err == nil {
		t.Error("a newer format was read")
	}
}

// brokenFS fails to open any file in dir.
type brokenFS struct {
	vfs.FS
	dir string
}

func (b brokenFS) OpenFile(path string, flag int, perm fs.FileMode) (vfs.File, error) {
	if len(path) > len(b.dir) && path[:len(b.dir)+1] == b.dir+"/" {
		return nil, errors.New("input/output error")
	}
	return b.FS.OpenFile(path, flag, perm)
}

// TestSaveSurvivesPowerLoss cuts the power at every file system call. Load must return the old or
// the new state, and the new one if Save succeeded. The result must survive a second power loss.
func TestSaveSurvivesPowerLoss(t *testing.T) {
	for calls := 0; ; calls++ {
		for seed := range uint64(8) {
			mem := vfs.NewMem()
			dirs := []string{"/srv/d1", "/srv/d2", "/srv/d3"}
			f := FileStore{mem, dirs}
			first := &formpb.Saved{Format: 1, Sequence: 1, Phase: formpb.Phase_ACCEPTED, Plan: &formpb.Plan{Id: []byte{1}}}
			if err := f.Save(first); err != nil {
				t.Fatal(err)
			}
			second := &formpb.Saved{Format: 1, Sequence: 2, Phase: formpb.Phase_COMMITTED, Plan: &formpb.Plan{Id: []byte{1}}}
			limited := &limitedFS{FS: mem, left: calls}
			done := FileStore{limited, dirs}.Save(second) == nil
			after := mem.Crash(rand.New(rand.NewPCG(seed, uint64(calls))))
			got, err := FileStore{after, dirs}.Load()
			if err != nil {
				t.Fatalf("after %d calls: %v", calls, err)
			}
			if !proto.Equal(got, second) && (done || !proto.Equal(got, first)) {
				t.Fatalf("after %d calls, done %v: %v", calls, done, got)
			}
			for i := range dirs { // any single directory must be enough
				again := FileStore{after.Crash(rand.New(rand.NewPCG(seed, 1))), dirs[i : i+1]}
				if s, err := again.Load(); err != nil || !proto.Equal(s, got) {
					t.Fatalf("after %d calls, directory %d has %v, want %v: %v", calls, i, s, got, err)
				}
			}
			if done && seed == 7 {
				return
			}
		}
	}
}

// limitedFS fails all modifications after a fixed number of them.
type limitedFS struct {
	vfs.FS
	left int
}

func (l *limitedFS) consumeBudget() error {
	if l.left--; l.left < 0 {
		return fmt.Errorf("the power is gone")
	}
	return nil
}

func (l *limitedFS) OpenFile(path string, flag int, perm fs.FileMode) (vfs.File, error) {
	if flag&os.O_CREATE != 0 {
		if err := l.consumeBudget(); err != nil {
			return nil, err
		}
	}
	f, err := l.FS.OpenFile(path, flag, perm)
	return &limitedFile{f, l}, err
}

func (l *limitedFS) Rename(from, to string) error {
	if err := l.consumeBudget(); err != nil {
		return err
	}
	return l.FS.Rename(from, to)
}

func (l *limitedFS) SyncDir(path string) error {
	if err := l.consumeBudget(); err != nil {
		return err
	}
	return l.FS.SyncDir(path)
}

type limitedFile struct {
	vfs.File
	fs *limitedFS
}

func (f *limitedFile) WriteAt(b []byte, off int64) (int, error) {
	if err := f.fs.consumeBudget(); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, off)
}

func (f *limitedFile) Sync() error {
	if err := f.fs.consumeBudget(); err != nil {
		return err
	}
	return f.File.Sync()
}
