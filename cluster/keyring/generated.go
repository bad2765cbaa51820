package keyring

import (
	"errors"
	"fmt"
	"path/filepath"

	"holdfast/internal/secret"
	"holdfast/internal/vfs"
)

// SecretFileName is the name of the file that holds a generated cluster secret in each data
// directory of a standalone server.
const SecretFileName = "generated.secret"

const (
	maxSecretFileSize = 1 << 10
	driveLockName     = "lock" // the file that package drive locks
)

// LoadGeneratedSecret returns the generated secret in dirs, or the zero value if there is none. If
// a record is readable, only a secret that unseals it is returned. Copies that are missing, corrupt
// or outdated are skipped.
func LoadGeneratedSecret(fsys vfs.FS, dirs []string) secret.Cluster {
	record, _, _ := loadRecord(fsys, dirs) // Open reports the error
	for _, dir := range dirs {
		s := readSecret(fsys, dir)
		if s.IsZero() {
			continue
		}
		if record == nil {
			return s
		}
		if _, err := record.open(s); !errors.Is(err, ErrSecretMismatch) {
			return s
		}
	}
	return secret.Cluster{}
}

// readSecret returns the copy in dir, or the zero value if it is missing or invalid.
func readSecret(fsys vfs.FS, dir string) secret.Cluster {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, SecretFileName), maxSecretFileSize)
	if err != nil {
		return secret.Cluster{}
	}
	s, _ := secret.Parse(string(b))
	return s
}

// saveSecret durably writes s to dir, unless dir already has it.
func saveSecret(fsys vfs.FS, dir string, s secret.Cluster) error {
	if readSecret(fsys, dir).Equal(s) {
		return nil
	}
	if err := vfs.ReplaceFile(fsys, dir, SecretFileName, []byte(s.Reveal()+"\n")); err != nil {
		return fmt.Errorf("keyring: write %s in %s: %w", SecretFileName, dir, err)
	}
	return nil
}

// saveFirstSecret writes s to a data directory of a new server. It fails if the directory contains
// a different secret. It holds the drive's lock while writing, so that two servers that start
// concurrently cannot both succeed.
func saveFirstSecret(fsys vfs.FS, dir string, s secret.Cluster) error {
	if err := vfs.MkdirAllSync(fsys, dir); err != nil {
		return fmt.Errorf("keyring: create %s: %w", dir, err)
	}
	lock, err := fsys.Lock(filepath.Join(dir, driveLockName))
	if err != nil {
		return fmt.Errorf("keyring: lock %s: %w", dir, err)
	}
	defer lock.Close()
	if found := readSecret(fsys, dir); !found.IsZero() && !found.Equal(s) {
		return fmt.Errorf("keyring: %s already contains a %s file with a different secret; use an empty directory", dir, SecretFileName)
	}
	if err := saveSecret(fsys, dir, s); err != nil {
		return err
	}
	return fsys.SyncDir(dir) // an interrupted start may have renamed the file without syncing
}
