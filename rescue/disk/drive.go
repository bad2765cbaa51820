package disk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"holdfast/internal/id"
	"holdfast/internal/vfs"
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

	fs        vfs.FS
	db        *database   // the live database, which holds the shard index
	databases []*database // all databases and backups that have been opened
	problems  []error     // damage outside the databases
	lock      *os.File
	shards    *logReader
	unindexed map[id.Data][]shardLocation // shards found in the log or in blob files rather than in the index
	// generations lists the generations of the shards on the drive (see id.Data.WithGeneration).
	generations []uint16
}

// Open opens the drive at path for reading.
func Open(fsys vfs.FS, path string) (d *Drive, err error) {
	d = &Drive{Path: path, fs: fsys, unindexed: map[id.Data][]shardLocation{}}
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
	d.shards, d.db = d.newLogReader("shards", "shards"), d.openDatabase(databaseDirName)
	if err := d.readShardLog(); err != nil {
		d.problems = append(d.problems, err)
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

func (d *Drive) openDatabase(name string) *database {
	db := openTables(d.fs, filepath.Join(d.Path, name))
	d.databases = append(d.databases, db)
	return db
}

// Damage describes the damaged metadata that has been found on the drive so far.
func (d *Drive) Damage() (all []error) {
	for _, db := range d.databases {
		if err := db.damage(); err != nil {
			all = append(all, err)
		}
	}
	return append(all, d.problems...)
}

// Close releases the lock on the drive.
func (d *Drive) Close() {
	if d.lock != nil {
		d.lock.Close()
	}
}
