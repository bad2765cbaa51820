package cluster

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/meta"
	"holdfast/meta/documents"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// restoreFixture is a system group and two drives that a test can back up and restore.
type restoreFixture struct {
	t      *testing.T
	groups *fakeGroup
	drives []node.Status
}

func newRestoreFixture(t *testing.T) *restoreFixture {
	s := &restoreFixture{t: t, groups: newFakeGroup()}
	for _, name := range []string{"a", "b"} {
		s.drives = append(s.drives, node.Status{ID: id.Drive{name[0]}, Path: filepath.Join(t.TempDir(), name)})
	}
	return s
}

func (f *restoreFixture) start(drives ...node.Status) error {
	if len(drives) == 0 {
		drives = f.drives
	}
	c := f.newGuard()
	if err := c.Verify(f.t.Context(), drives); err != nil {
		return err
	}
	return c.RecordTokens(f.t.Context())
}

func (f *restoreFixture) newGuard() *RestoreGuard {
	return &RestoreGuard{Metadata: f.groups, FS: vfs.OS{}, Rand: rand.Reader, Logger: slog.New(slog.DiscardHandler)}
}

func (f *restoreFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// tokens returns the tokens recorded in the system group, by drive ID.
func (f *restoreFixture) tokens() map[string]string {
	f.t.Helper()
	all, _, err := documents.List(f.t.Context(), f.groups, startsCollection, 0)
	f.must(err)
	out := map[string]string{}
	for _, d := range all {
		out[d.Name] = string(d.Value)
	}
	return out
}

// restore overwrites the tokens in the system group, as restoring old metadata would.
func (f *restoreFixture) restore(tokens map[string]string) {
	f.t.Helper()
	for name, value := range tokens {
		_, err := documents.ApplyChanges(f.t.Context(), f.groups, &metapb.DocumentChange{Collection: startsCollection, Name: name, Value: []byte(value)})
		f.must(err)
	}
}

func (f *restoreFixture) wantMismatch(err error, paths ...string) {
	f.t.Helper()
	var mixed *MixedBackupsError
	if !errors.As(err, &mixed) || len(mixed.Paths) != len(paths) || mixed.Paths[0] != paths[0] {
		f.t.Errorf("got %v, want a mismatch for %v", err, paths)
	}
}

// TestMixedBackupsAreRejected checks that restoring only a drive or only the metadata is detected,
// and that restoring a complete backup works.
func TestMixedBackupsAreRejected(t *testing.T) {
	s := newRestoreFixture(t)
	s.must(s.start())
	backup, known := t.TempDir(), s.tokens()
	for _, d := range s.drives {
		s.must(os.CopyFS(filepath.Join(backup, filepath.Base(d.Path)), os.DirFS(d.Path)))
	}
	back := func(d node.Status) {
		s.must(os.RemoveAll(d.Path))
		s.must(os.CopyFS(d.Path, os.DirFS(filepath.Join(backup, filepath.Base(d.Path)))))
	}
	s.must(s.start())
	later := s.tokens()
	if maps.Equal(known, later) {
		t.Fatal("the second start reused the tokens of the first")
	}
	back(s.drives[0])
	s.wantMismatch(s.start(), s.drives[0].Path)
	if !maps.Equal(later, s.tokens()) {
		t.Error("a rejected start modified the tokens")
	}
	s.must(s.start(s.drives[1]))
	s.restore(known)
	s.wantMismatch(s.start(), s.drives[1].Path) // drive 0 is from the same backup as the metadata
	back(s.drives[1])
	s.must(s.start())
	s.must(s.start())
	s.restore(known)
	s.wantMismatch(s.start(), s.drives[0].Path, s.drives[1].Path)
	s.must(ResetStartTokens(t.Context(), s.groups)) // as after a forced quorum recovery
	s.must(s.start())
	s.restore(known)
	s.wantMismatch(s.start(), s.drives[0].Path, s.drives[1].Path)
}

// TestStartSucceedsAfterInterruptedStart checks that a crash at any point of a start does not cause
// a mismatch on the next one.
func TestStartSucceedsAfterInterruptedStart(t *testing.T) {
	s := newRestoreFixture(t)
	for round := range 4 {
		s.groups.down = true
		if err := s.start(); !kind.Is(err, kind.Unavailable) {
			t.Fatal(err)
		}
		s.groups.down = false
		applied := round%2 == 0
		s.groups.before = func(cmd *metapb.Command) { // crash before or after the command is applied
			if applied {
				_, err := s.groups.Apply(t.Context(), meta.SystemGroup, cmd)
				s.must(err)
			}
			panic(fs.ErrClosed)
		}
		func() {
			defer func() { _ = recover() }()
			_ = s.start()
		}()
		s.groups.mu.TryLock()
		s.groups.mu.Unlock()
		s.must(s.start())
	}
}

// TestStartSucceedsWithoutStartFile covers drives from older releases and drives whose start file
// is missing or corrupt.
func TestStartSucceedsWithoutStartFile(t *testing.T) {
	s := newRestoreFixture(t)
	s.must(s.start())
	s.must(os.Remove(filepath.Join(s.drives[0].Path, startFile)))
	s.must(os.WriteFile(filepath.Join(s.drives[1].Path, startFile), []byte("{"), 0o600))
	s.must(s.start())
	s.must(s.start())
}

// TestStartSucceedsAfterDelayedTokenCommit covers a token from a killed process that is committed
// after the next process has read the tokens. It also covers a disk that loses a recently synced
// write.
func TestStartSucceedsAfterDelayedTokenCommit(t *testing.T) {
	s := newRestoreFixture(t)
	s.must(s.start())
	killed := s.newGuard()
	s.must(killed.Verify(t.Context(), s.drives))
	s.must(s.newGuard().Verify(t.Context(), s.drives))
	for path, token := range killed.newTokens {
		s.restore(map[string]string{killed.driveByPath[path].String(): token})
	}
	s.must(s.newGuard().Verify(t.Context(), s.drives))
	s.must(s.start())
	before, err := os.ReadFile(filepath.Join(s.drives[0].Path, startFile))
	s.must(err)
	s.must(s.newGuard().Verify(t.Context(), s.drives)) // simulate a power failure right after this
	s.must(os.WriteFile(filepath.Join(s.drives[0].Path, startFile), before, 0o600))
	s.must(s.start())
}
