package store

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/id"
	"holdfast/internal/vfs"
	"holdfast/meta/backup"
	"holdfast/meta/fsm"
	"holdfast/meta/raftstate"
	"holdfast/node/drive/kv"
)

// setAsidePrefix starts the name of every database that a drive has set aside.
const setAsidePrefix = "badger.damaged"

// Archive implements replica.Archive for the drive at Dir.
type Archive struct {
	Dir     string
	Cluster id.Cluster
}

// Backups implements replica.Archive. It omits the backups of other clusters.
func (a Archive) Backups() ([]backup.File, error) {
	files, err := backup.List(vfs.OS{}, a.Dir)
	return slices.DeleteFunc(files, func(f backup.File) bool { return f.Cluster != a.Cluster }), err
}

// OpenBackup implements replica.Archive.
func (Archive) OpenBackup(path string) (*backup.Reader, error) { return backup.Open(vfs.OS{}, path) }

// Databases implements replica.Archive.
func (a Archive) Databases() (map[string]time.Time, error) {
	entries, err := os.ReadDir(a.Dir)
	found := map[string]time.Time{}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), setAsidePrefix) {
			continue
		}
		path := filepath.Join(a.Dir, e.Name())
		found[path] = time.Time{}
		if info, err := os.Stat(filepath.Join(path, badger.ManifestFilename)); err == nil { // OpenDatabase reports the error
			found[path] = info.ModTime().UTC()
		}
	}
	return found, err
}

// OpenDatabase implements replica.Archive.
func (Archive) OpenDatabase(ctx context.Context, path string) (raftstate.ReadTxn, error) {
	db, err := kv.OpenFrozen(ctx, path)
	if err != nil {
		return nil, err
	}
	return frozenTxn{db}, nil
}

type frozenTxn struct{ db *kv.Frozen }

func (t frozenTxn) Err() error { return t.db.Err() }
func (t frozenTxn) Discard()   { t.db.Close() }

func (t frozenTxn) Iterate(prefix []byte) fsm.Iterator {
	return frozenIterator{t.db.Iterate(prefix), t}
}

func (t frozenTxn) Get(key []byte) ([]byte, error) {
	it := t.Iterate(key)
	defer it.Close()
	if it.Seek(key); !it.Valid() || !bytes.Equal(it.Key(), key) {
		return nil, t.Err()
	}
	return it.Value()
}

type frozenIterator struct {
	*kv.FrozenIterator
	txn frozenTxn
}

func (i frozenIterator) Value() (value []byte, err error) {
	if i.UserMeta() != stubUserMeta {
		err = i.FrozenIterator.Value(func(v []byte) error { value = v; return nil })
		return value, err
	}
	length, err := stubLength(i.FrozenIterator)
	for n := 0; err == nil && n < pieceCount(length); n++ {
		var piece []byte
		piece, err = i.txn.Get(pieceKey(i.Key(), n))
		value = append(value, piece...)
	}
	if err != nil || len(value) != length {
		return nil, cmp.Or(err, errCorruptPieces)
	}
	return value, nil
}
