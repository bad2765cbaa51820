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
type site struct {
	t      *testing.T
	groups *group
	drives []node.Status
}

func newSite(t *testing.T) *site {
	s := &site{t: t, groups: newGroup()}
	for _, name := range []string{"a", "b"} {
		s.drives = append(s.drives, node.Status{ID: id.Drive{name[0]}, Path: filepath.Join(t.TempDir(), name)})
	}
	return s
}

func (s *site) start(drives ...node.Status) error {
	if len(drives) == 0 {
		drives = s.drives
	}
	c := s.copies()
	if err := c.Compare(s.t.Context(), drives); err != nil {
		return err
	}
	return c.Note(s.t.Context())
}

func (s *site) copies() *Copies {
	return &Copies{Metadata: s.groups, FS: vfs.OS{}, Rand: rand.Reader, Logger: slog.New(slog.DiscardHandler)}
}

func (s *site) ok(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// tokens returns the tokens recorded in the system group, by drive ID.
func (s *site) tokens() map[string]string {
	s.t.Helper()
	all, _, err := documents.List(s.t.Context(), s.groups, startsCollection, 0)
	s.ok(err)
	out := map[string]string{}
	for _, d := range all {
		out[d.Name] = string(d.Value)
	}
	return out
}

// restore overwrites the tokens in the system group, as restoring old metadata would.
func (s *site) restore(tokens map[string]string) {
	s.t.Helper()
	for name, value := range tokens {
		_, err := documents.Change(s.t.Context(), s.groups, &metapb.DocumentChange{Collection: startsCollection, Name: name, Value: []byte(value)})
		s.ok(err)
	}
}

func (s *site) refused(err error, paths ...string) {
	s.t.Helper()
	var mixed *ErrMixedCopies
	if !errors.As(err, &mixed) || len(mixed.Paths) != len(paths) || mixed.Paths[0] != paths[0] {
		s.t.Errorf("got %v, want a mismatch for %v", err, paths)
	}
}

// TestMixedBackupsAreRejected checks that restoring only a drive or only the metadata is detected,
// and that restoring a complete backup works.
func TestMixedCopiesAreRefused(t *testing.T) {
	s := newSite(t)
	s.ok(s.start())
	backup, known := t.TempDir(), s.tokens()
	for _, d := range s.drives {
		s.ok(os.CopyFS(filepath.Join(backup, filepath.Base(d.Path)), os.DirFS(d.Path)))
	}
	back := func(d node.Status) {
		s.ok(os.RemoveAll(d.Path))
		s.ok(os.CopyFS(d.Path, os.DirFS(filepath.Join(backup, filepath.Base(d.Path)))))
	}
	s.ok(s.start())
	later := s.tokens()
	if maps.Equal(known, later) {
		t.Fatal("the second start reused the tokens of the first")
	}
	back(s.drives[0])
	s.refused(s.start(), s.drives[0].Path)
	if !maps.Equal(later, s.tokens()) {
		t.Error("a rejected start modified the tokens")
	}
	s.ok(s.start(s.drives[1]))
	s.restore(known)
	s.refused(s.start(), s.drives[1].Path) // drive 0 is from the same backup as the metadata
	back(s.drives[1])
	s.ok(s.start())
	s.ok(s.start())
	s.restore(known)
	s.refused(s.start(), s.drives[0].Path, s.drives[1].Path)
	s.ok(ForgiveStarts(t.Context(), s.groups)) // as after a forced quorum recovery
	s.ok(s.start())
	s.restore(known)
	s.refused(s.start(), s.drives[0].Path, s.drives[1].Path)
}

// TestStartSucceedsAfterInterruptedStart checks that a crash at any point of a start does not cause
// a mismatch on the next one.
func TestInterruptedStartsAreNoMixedCopies(t *testing.T) {
	s := newSite(t)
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
				s.ok(err)
			}
			panic(fs.ErrClosed)
		}
		func() {
			defer func() { _ = recover() }()
			_ = s.start()
		}()
		s.groups.mu.TryLock()
		s.groups.mu.Unlock()
		s.ok(s.start())
	}
}

// TestStartSucceedsWithoutStartFile covers drives from older releases and drives whose start file
// is missing or corrupt.
func TestDrivesWithoutStartFileStart(t *testing.T) {
	s := newSite(t)
	s.ok(s.start())
	s.ok(os.Remove(filepath.Join(s.drives[0].Path, startFile)))
	s.ok(os.WriteFile(filepath.Join(s.drives[1].Path, startFile), []byte("{"), 0o600))
	s.ok(s.start())
	s.ok(s.start())
}

// TestStartSucceedsAfterDelayedTokenCommit covers a token from a killed process that is committed
// after the next process has read the tokens. It also covers a disk that loses a recently synced
// write.
func TestAStartThatTheSystemGroupHearsOfLateIsNoMixedCopy(t *testing.T) {
	s := newSite(t)
	s.ok(s.start())
	killed := s.copies()
	s.ok(killed.Compare(t.Context(), s.drives))
	s.ok(s.copies().Compare(t.Context(), s.drives))
	for path, token := range killed.drawn {
		s.restore(map[string]string{killed.drive[path].String(): token})
	}
	s.ok(s.copies().Compare(t.Context(), s.drives))
	s.ok(s.start())
	before, err := os.ReadFile(filepath.Join(s.drives[0].Path, startFile))
	s.ok(err)
	s.ok(s.copies().Compare(t.Context(), s.drives)) // simulate a power failure right after this
	s.ok(os.WriteFile(filepath.Join(s.drives[0].Path, startFile), before, 0o600))
	s.ok(s.start())
}
