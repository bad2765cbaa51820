package drive

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/vfs"
)

const (
	// FormatVersion is the format version of a new drive.
	FormatVersion = 1
	// raisedFormatVersion is the version that RaiseFormat writes, and the newest version that this
	// release can read. Its on-disk layout is the same as in FormatVersion.
	raisedFormatVersion = 2
)

// Identity holds the contents of drive.json.
type Identity struct {
	Format  int
	Cluster id.Cluster
	Drive   id.Drive
	Created time.Time
	Mark    string // see Config.Mark
}

// identityFile is the JSON encoding of drive.json. Unknown fields are ignored. If a change is not
// safe for older releases to ignore, the format version must be increased.
type identityFile struct {
	Format  int       `json:"format"`
	Cluster string    `json:"cluster"`
	Drive   string    `json:"drive"`
	Created time.Time `json:"created"`
	Mark    string    `json:"mark,omitempty"`
}

// maxIdentityBytes is the maximum size of drive.json.
const maxIdentityBytes = 64 << 10

// ReadIdentity reads drive.json from the drive at path. It returns ErrNotFormatted if the file does
// not exist, and ErrFormat if it was written by a newer release.
func ReadIdentity(fsys vfs.FS, path string) (Identity, error) {
	b, err := vfs.ReadFile(fsys, filepath.Join(path, identityName), maxIdentityBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, fmt.Errorf("%w: %s", ErrNotFormatted, path)
	}
	if err != nil {
		return Identity{}, fmt.Errorf("drive: read %s in %s: %w", identityName, path, err)
	}
	var f identityFile
	if err := json.Unmarshal(b, &f); err != nil {
		return Identity{}, fmt.Errorf("drive: parse %s in %s: %w", identityName, path, err)
	}
	if f.Format < 1 || f.Format > raisedFormatVersion {
		return Identity{}, fmt.Errorf("%w: %s has format version %d (maximum supported: %d)",
			ErrFormat, path, f.Format, raisedFormatVersion)
	}
	cluster, err := id.Parse[id.Cluster](f.Cluster)
	if err != nil {
		return Identity{}, fmt.Errorf("drive: invalid cluster ID in file %s in directory %s: %w", identityName, path, err)
	}
	drive, err := id.Parse[id.Drive](f.Drive)
	if err != nil {
		return Identity{}, fmt.Errorf("drive: invalid drive ID in file %s in directory %s: %w", identityName, path, err)
	}
	return Identity{Format: f.Format, Cluster: cluster, Drive: drive, Created: f.Created, Mark: f.Mark}, nil
}

// loadOrCreateIdentity reads the drive's identity. If the directory is empty and Config.Create is
// set, it formats the directory first.
func (d *Drive) loadOrCreateIdentity() error {
	got, err := ReadIdentity(d.cfg.FS, d.cfg.Path)
	if errors.Is(err, ErrNotFormatted) && d.cfg.Create {
		got, err = d.format()
	}
	if err != nil {
		return err
	}
	if !d.cfg.Cluster.IsZero() && got.Cluster != d.cfg.Cluster {
		return fmt.Errorf("%w: %s is part of cluster %s", ErrWrongCluster, d.cfg.Path, got.Cluster)
	}
	d.identity = got
	return nil
}

// RaiseFormat raises the format version in drive.json, so that release 0.3.0 and earlier releases
// reject the drive. It keeps all other fields, and does nothing if the version is already raised.
func (d *Drive) RaiseFormat() error {
	b, err := vfs.ReadFile(d.cfg.FS, d.path(identityName), maxIdentityBytes)
	if err != nil {
		return fmt.Errorf("drive: read %s in %s: %w", identityName, d.cfg.Path, err)
	}
	var f identityFile
	if err := json.Unmarshal(b, &f); err != nil {
		return fmt.Errorf("drive: parse %s in %s: %w", identityName, d.cfg.Path, err)
	}
	if f.Format >= raisedFormatVersion {
		return nil
	}
	f.Format = raisedFormatVersion
	if b, err = json.MarshalIndent(f, "", "\t"); err != nil {
		return err
	}
	return d.writeFile(identityName, append(b, '\n'))
}

// NodeDirName is the name of a directory for a node's own files, if the node has no other place for
// them than a drive. On a drive that was taken over from MinIO, it is the data directory itself.
const NodeDirName = ".holdfast"

// DataDir returns the subdirectory NodeDirName of dir if only that subdirectory is a formatted
// drive, and otherwise dir.
func DataDir(fsys vfs.FS, dir string) string {
	nested := filepath.Join(dir, NodeDirName)
	if _, err := fsys.Stat(filepath.Join(dir, identityName)); !errors.Is(err, fs.ErrNotExist) {
		return dir
	}
	if _, err := fsys.Stat(filepath.Join(nested, identityName)); err != nil {
		return dir
	}
	return nested
}

// RootDir reverses DataDir without accessing the drive. The result is a clean path.
func RootDir(dataDir string) string {
	if dataDir = filepath.Clean(dataDir); filepath.Base(dataDir) == NodeDirName {
		return filepath.Dir(dataDir)
	}
	return dataDir
}

// IsOwnDirectory reports whether a formatted drive may have a directory with this name.
func IsOwnDirectory(name string) bool {
	name, _, _ = strings.Cut(name, ".damaged")
	return slices.Contains([]string{shardsName, blobsName, raftName, badgerName, "backup"}, name)
}

// IsAllowedBeforeFormat reports whether a file with this name may be present in a directory that is
// about to be formatted as a drive.
func IsAllowedBeforeFormat(name string) bool {
	switch name {
	// These files are left by an interrupted first start.
	case lockName, identityName + ".new":
	// These files belong to the node, not to the drive.
	case "node.json", "node.json.new", "forming.json", "forming.json.new", "keyring.json", "keyring.json.new":
	case "generated.secret", "generated.secret.new":
	case vfs.ProbeName, NodeDirName:
	case "audit": // MinIO mode keeps the audit log in NodeDirName, which may be the drive
	case "certs": // the container image keeps certificates in /data/certs, and /data may be the drive
	case startFileName, startFileName + ".new", OriginName, OriginName + ".new": // left if the drive was removed while the server was recording its start
	default:
		return isSystemEntry(name)
	}
	return true
}

// isSystemEntry reports whether name is a housekeeping file or directory, such as lost+found or
// .DS_Store. File systems, NAS devices, file managers and Git users create such entries in
// directories that are otherwise empty.
func isSystemEntry(name string) bool {
	switch name {
	case "lost+found", ".zfs", ".snapshot", ".snapshots", "~snapshot", ".snap": // file systems, NetApp
	case "@eaDir", "@tmp", "#recycle", "#snapshot": // Synology
	case "@Recently-Snapshot", "@Recycle", ".@__thumb", ".streams": // QNAP
	case ".recycle", ".windows", ".AppleDB", ".AppleDesktop", ".AppleDouble": // TrueNAS, Samba, Netatalk
	case ".DS_Store", "._.DS_Store", ".fseventsd", ".Spotlight-V100", ".TemporaryItems", ".Trashes": // macOS
	case "$RECYCLE.BIN", "System Volume Information", "desktop.ini", "Thumbs.db": // Windows
	case ".gitkeep", ".gitignore", ".keep":
	default:
		return strings.HasPrefix(name, ".Trash-")
	}
	return true
}

// format turns an empty directory into a drive. It writes drive.json as the last step.
func (d *Drive) format() (Identity, error) {
	if d.cfg.Cluster.IsZero() {
		return Identity{}, fmt.Errorf("drive: cannot format %s: cluster ID is required", d.cfg.Path)
	}
	names, err := d.cfg.FS.ReadDir(d.cfg.Path)
	if err != nil {
		return Identity{}, fmt.Errorf("drive: list %s: %w", d.cfg.Path, err)
	}
	for _, n := range names {
		if !IsAllowedBeforeFormat(n.Name()) {
			return Identity{}, fmt.Errorf("%w: %s is not empty (found %s)", ErrNotFormatted, d.cfg.Path, n.Name())
		}
	}
	if nested := DataDir(d.cfg.FS, d.cfg.Path); nested != d.cfg.Path {
		return Identity{}, fmt.Errorf("%w: %s contains the drive %s", ErrNotFormatted, d.cfg.Path, nested)
	}
	// The files of an earlier drive would make the new drive look as if it had been restored from a backup.
	if err := errors.Join(d.removeDurably(startFileName), d.removeDurably(OriginName)); err != nil {
		return Identity{}, err
	}
	driveID := d.cfg.ID
	if driveID.IsZero() {
		if driveID, err = id.Random[id.Drive](rand.Reader); err != nil {
			return Identity{}, err
		}
	}
	made := Identity{Format: FormatVersion, Cluster: d.cfg.Cluster, Drive: driveID, Created: time.Now().UTC(), Mark: d.cfg.Mark}
	b, err := json.MarshalIndent(identityFile{
		Format: made.Format, Cluster: made.Cluster.String(), Drive: made.Drive.String(), Created: made.Created, Mark: made.Mark,
	}, "", "\t")
	if err != nil {
		return Identity{}, err
	}
	if err := d.writeFile(identityName, append(b, '\n')); err != nil {
		return Identity{}, fmt.Errorf("drive: format %s: %w", d.cfg.Path, err)
	}
	return made, nil
}

// writeFile atomically and durably replaces a small file in the drive's directory. It does not
// recreate the directory of a drive that has been removed.
func (d *Drive) writeFile(name string, content []byte) error {
	return vfs.ReplaceInExistingDir(d.cfg.FS, d.cfg.Path, name, content)
}
