package kv

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/dgraph-io/badger/v4/table"

	"holdfast/internal/kind"
)

// A backup program lists a directory before it reads the files, so its copy of the manifest can list
// tables that it has missed. The tables that it did copy usually match an earlier manifest.

const (
	// historyName is the name of a file with the recent manifests of the current run, oldest first.
	historyName = "MANIFEST.history"
	// maxHistoryLen and maxHistoryBytes limit that file, which is rewritten with each manifest.
	maxHistoryLen, maxHistoryBytes = 64, 1 << 20
)

type manifestHistory struct {
	mu        sync.Mutex
	manifests [][]byte
}

// add adds a manifest to the history file in dir. The database itself never needs the file, so add
// neither syncs it nor reports errors.
func (h *manifestHistory) add(dir string, levels map[uint64]int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b, err := encodeManifest(levels)
	keep := min(len(h.manifests), maxHistoryLen-1, maxHistoryBytes/len(b))
	h.manifests = append(h.manifests[len(h.manifests)-keep:], b)
	path := filepath.Join(dir, historyName)
	if err != nil || os.WriteFile(path+".new", slices.Concat(h.manifests...), 0o600) != nil || os.Rename(path+".new", path) != nil {
		_, _ = os.Remove(path), os.Remove(path+".new") // the history of an earlier run can list reused table numbers
	}
}

// RewindManifest makes a database that was copied while it was in use consistent. Unless all tables of
// its manifest are intact, it installs the newest recent manifest for which they are, which can
// discard transactions. It returns a kind.Corrupt error if there is no such manifest.
func RewindManifest(ctx context.Context, dir string) error {
	results := map[uint64]error{}
	verify := func(m manifest) error {
		for id := range m.levels {
			if _, known := results[id]; !known {
				results[id] = VerifyTable(table.NewFilename(id, dir), nil)
			}
			if err := errors.Join(ctx.Err(), results[id]); err != nil {
				return err
			}
		}
		return nil
	}
	isTorn := func(err error) bool { return ctx.Err() == nil && (isCorruption(err) || errors.Is(err, fs.ErrNotExist)) }
	m, cause := readManifest(dir, false)
	if cause == nil {
		cause = verify(m)
	}
	if !isTorn(cause) {
		return cause
	}
	history, err := os.ReadFile(filepath.Join(dir, historyName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return readError(dir, err)
	}
	for _, record := range slices.Backward(bytes.Split(history, []byte(manifestHeader))) {
		m, err := decodeManifest(append([]byte(manifestHeader), record...))
		if err != nil || len(m.levels) == 0 {
			continue
		}
		if err = verify(m); err == nil {
			return writeManifest(dir, m.levels)
		} else if !isTorn(err) {
			return err
		}
	}
	return kind.Wrap(kind.Corrupt, cause, "kv: the copy has no complete set of tables")
}

// UnlistedTables returns the paths of the tables in dir that its manifest does not list.
func UnlistedTables(dir string) (paths []string, err error) {
	m, err := readManifest(dir, false)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		id, isTable := table.ParseFileID(e.Name())
		if _, listed := m.levels[id]; isTable && !listed {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}
