package disk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/id"
)

// maxFormatVersion is the newest drive.json format that this package can read.
const maxFormatVersion = 2

// ErrNoDrive is returned if a directory is not a Holdfast data directory.
var ErrNoDrive = errors.New("not a Holdfast data directory (drive.json not found)")

// ErrInUse is returned if a running server has locked the drive.
var ErrInUse = errors.New("the drive is in use by a server; stop the server first")

// Drive is a data directory that is open for reading.
type Drive struct {
	Path    string
	ID      id.Drive
	Cluster id.Cluster
	// Mark is the fingerprint of the root key. It is empty on drives written by older releases.
	Mark string
	// Corruption describes any corruption found in the drive's metadata, or is nil. Other drives
	// may have the missing metadata.
	Corruption error

	db        *badger.DB // nil if the database could not be opened
	txn       *badger.Txn
	scratch   string
	lock      *os.File
	shards    *logReader
	raft      *logReader
	unindexed map[id.Data][]shardLocation // shards found in the log or in blob files rather than in the index
	// generations lists the generations of the shards on the drive (see id.Data.WithGeneration).
	generations []uint16
}

// Open opens the drive at path for reading. It creates temporary files in a new subdirectory of
// scratchDir. Close removes that subdirectory.
func Open(path, scratchDir string) (d *Drive, err error) {
	d = &Drive{Path: path, unindexed: map[id.Data][]shardLocation{}}
	defer func() {
		if err != nil {
			d.Close()
			d, err = nil, fmt.Errorf("%s: %w", path, err)
		}
	}()
	if err := d.readIdentityFile(); err != nil {
		return d, err
	}
	if err := d.lockShared(); err != nil {
		return d, err
	}
	if d.scratch, err = os.MkdirTemp(scratchDir, "drive-"); err != nil {
		return d, err
	}
	d.shards = newLogReader(d.ID.String(), path, "shards")
	d.raft = newLogReader(d.ID.String(), path, "raft")
	d.openDatabase()
	if err := d.readShardLog(); err != nil {
		d.Corruption = errors.Join(d.Corruption, err)
	}
	d.findGenerations()
	return d, nil
}

// ReadIdentity reads only the drive ID, cluster ID and root key fingerprint of the drive at path.
// It does not open or lock the drive.
func ReadIdentity(path string) (*Drive, error) {
	d := &Drive{Path: path}
	if err := d.readIdentityFile(); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return d, nil
}

func (d *Drive) readIdentityFile() error {
	b, err := os.ReadFile(filepath.Join(d.Path, "drive.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return ErrNoDrive
	}
	if err != nil {
		return err
	}
	var f struct {
		Format               int
		Cluster, Drive, Mark string
	}
	if err := json.Unmarshal(b, &f); err != nil {
		return fmt.Errorf("drive.json: %w", err)
	}
	if f.Format > maxFormatVersion {
		return fmt.Errorf("drive.json has unsupported format version %d (maximum supported: %d); use a newer release", f.Format, maxFormatVersion)
	}
	d.Mark = f.Mark
	if d.ID, err = id.Parse[id.Drive](f.Drive); err != nil {
		return fmt.Errorf("drive.json: %w", err)
	}
	d.Cluster, err = id.Parse[id.Cluster](f.Cluster)
	return err
}

// lockShared takes a shared lock on the drive so that no server can start on it. It returns
// ErrInUse if a server is running.
func (d *Drive) lockShared() error {
	f, err := os.Open(filepath.Join(d.Path, "lock"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	d.lock = f
	if errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return ErrInUse
	}
	return nil // ignore other errors: some file systems do not support locks
}

func (d *Drive) openDatabase() {
	d.Corruption = checkCorruptionMarker(d.Path)
	db, err := openTables(d.Path, d.scratch)
	if err != nil {
		d.Corruption = errors.Join(d.Corruption, err)
		return
	}
	d.db, d.txn = db, db.NewTransaction(false)
	d.Corruption = errors.Join(d.Corruption, verifyTables(db))
}

// verifyTables verifies the checksums of all tables. This is necessary because Badger silently
// skips corrupt blocks when iterating.
func verifyTables(db *badger.DB) (err error) {
	defer func() {
		if v := recover(); v != nil { // Badger can panic while it formats a checksum error.
			err = errors.New("a database table is corrupt")
		}
	}()
	return db.VerifyChecksum()
}

// Close closes the drive and removes its temporary files.
func (d *Drive) Close() {
	if d.txn != nil {
		d.txn.Discard()
	}
	if d.db != nil {
		_ = d.db.Close() // the database is read-only
	}
	if d.scratch != "" {
		os.RemoveAll(d.scratch)
	}
	if d.lock != nil {
		d.lock.Close()
	}
}
