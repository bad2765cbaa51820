package rescue

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// putText saves text as the newest version of b/key in a separate run, and returns its entry.
func putText(t *testing.T, dir, text string, listed ...*Entry) *Entry {
	t.Helper()
	f, err := NewFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range listed {
		f.Has(e)
	}
	e := &Entry{State: Recovered, Bucket: "b", Key: "key", Version: "v1", Newest: true, Size: uint64(len(text)), Modified: time.Unix(1e9, 0)}
	err = f.Put(t.Context(), &Item{Entry: e, NumParts: 1, Read: func(_ context.Context, w Sink, _, _ int) error {
		_, err := io.WriteString(w, text)
		return err
	}})
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return e
}

func TestFolderReplacesOnlyFilesTornByPowerCut(t *testing.T) {
	const text = "complete"
	for _, c := range []struct {
		name, found      string
		modified         int64
		listed, replaced bool
	}{
		{name: "empty", found: "", modified: 1e9, replaced: true},
		{name: "truncated", found: "comp", modified: 1e9, replaced: true},
		{name: "with a hole", found: "co\x00\x00lete", modified: 1e9, replaced: true},
		{name: "other content", found: "compLete", modified: 1e9},
		{name: "longer", found: "complete\x00", modified: 1e9},
		{name: "other time", found: "", modified: 2e9},
		{name: "of another version", found: "comp", modified: 1e9, listed: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			path, modified := filepath.Join(dir, "b", "key"), time.Unix(c.modified, 0)
			err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(c.found), 0o600), os.Chtimes(path, modified, modified))
			if err != nil {
				t.Fatal(err)
			}
			var listed []*Entry
			if c.listed { // simulate a case-insensitive file system
				listed = append(listed, &Entry{State: Recovered, Bucket: "b", Key: "KEY", File: "b/key", Size: uint64(len(c.found))})
			}
			e, want := putText(t, dir, text, listed...), c.found
			if c.replaced {
				want = text
			}
			if got, err := os.ReadFile(path); err != nil || string(got) != want {
				t.Errorf("b/key holds %q, %v; want %q", got, err, want)
			}
			if got, err := os.ReadFile(filepath.Join(dir, e.File)); err != nil || string(got) != text {
				t.Errorf("%s holds %q, %v", e.File, got, err)
			}
		})
	}
}

// failingSync is a Target whose Sync always fails.
type failingSync struct{ Target }

var errSync = errors.New("sync failed")

func (failingSync) Sync() error { return errSync }

// A run can move files without adding an entry, for example when it withdraws a deleted version.
func TestListSyncsTargetOnCloseWithoutNewEntries(t *testing.T) {
	l, err := openList(t.TempDir(), listIdentity{Cluster: "c"}, failingSync{}, func(*Entry) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	if err := l.close(); !errors.Is(err, errSync) {
		t.Errorf("close returned %v, want %v", err, errSync)
	}
}
