package rescue

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/zeebo/xxh3"
)

// The keys include zero and differ only in their low bits. The values have all lengths around the
// limit for values in a slot.
func TestDiskMapMatchesMap(t *testing.T) {
	space := &scratchSpace{dir: t.TempDir()}
	m, want, random := newDiskMap[string](space), map[uint64]string{}, rand.New(rand.NewPCG(1, 2))
	const keys = 2000
	for range 2 * keys {
		key, value := random.Uint64N(keys), strings.Repeat("x", random.IntN(2*maxInlineValue))
		if _, known := want[key]; m.set(xxh3.Uint128{Lo: key}, value) == known {
			t.Fatalf("key %d: set reports the opposite of known = %t", key, known)
		}
		want[key] = value
	}
	got := map[uint64]string{}
	for key := range uint64(keys) {
		if value, found := m.lookup(xxh3.Uint128{Lo: key}); found {
			got[key] = value
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("the map has %d entries, want %d, or their values differ", len(got), len(want))
	}
	if files, err := os.ReadDir(space.dir); len(files) > 0 || errors.Join(err, space.close()) != nil {
		t.Errorf("the directory has %v, %v", files, err)
	}
}

// A failed index must stop the run, because the version may have been saved before.
func TestFolderRejectsVersionsAfterIndexError(t *testing.T) {
	dir := t.TempDir()
	f, err := NewFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	f.space.dir = filepath.Join(dir, "missing")
	if err := f.Put(t.Context(), newTestItem("k", "null", true, "x")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Put returned %v", err)
	}
	if err := f.Close(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Close returned %v", err)
	}
}

// newTestItem returns an Item whose content is text.
func newTestItem(key, version string, newest bool, text string) *Item {
	return &Item{
		Entry:    &Entry{State: Recovered, Bucket: "b", Key: key, Version: version, Newest: newest, Size: uint64(len(text)), Modified: time.Unix(1e9, 0)},
		NumParts: 1,
		Read: func(_ context.Context, w Sink, _, _ int) error {
			_, err := io.WriteString(w, text)
			return err
		},
	}
}
