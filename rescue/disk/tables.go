package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
)

const (
	databaseDirName      = "badger"
	corruptionMarkerName = "DAMAGED" // created in the database directory when a server detects corruption
)

// openTables opens a drive's database without modifying it. To do so, it copies the database to
// scratchDir, but creates symbolic links instead of copying the large table files. The *.mem files
// are omitted because they never hold data.
func openTables(path, scratchDir string) (db *badger.DB, err error) {
	from := filepath.Join(path, databaseDirName)
	names, err := os.ReadDir(from)
	if err != nil {
		return nil, err
	}
	if from, err = filepath.Abs(from); err != nil {
		return nil, err
	}
	for _, n := range names {
		source, to := filepath.Join(from, n.Name()), filepath.Join(scratchDir, n.Name())
		switch {
		case strings.HasSuffix(n.Name(), ".sst"):
			err = os.Symlink(source, to)
		case n.Name() == badger.ManifestFilename, n.Name() == badger.KeyRegistryFileName:
			err = copyFile(source, to)
		}
		if err != nil {
			return nil, err
		}
	}
	defer func() {
		if v := recover(); v != nil { // Badger panics on a corrupt table
			db, err = nil, fmt.Errorf("cannot open the database: %v", v)
		}
	}()
	return badger.Open(badger.DefaultOptions(scratchDir).
		WithReadOnly(true).WithBypassLockGuard(true).WithLogger(nil).WithMetricsEnabled(false).WithDetectConflicts(false).
		WithBlockCacheSize(0).WithIndexCacheSize(0).
		WithCompression(options.None).WithChecksumVerificationMode(options.OnBlockRead))
}

func copyFile(src, dst string) error {
	b, err := os.ReadFile(src)
	if err != nil {
		return err
	}
	return os.WriteFile(dst, b, 0o600)
}

// checkCorruptionMarker returns an error if a server has marked the database as corrupt.
func checkCorruptionMarker(path string) error {
	reason, err := os.ReadFile(filepath.Join(path, databaseDirName, corruptionMarkerName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, fmt.Errorf("the database is marked as corrupt: %s", bytes.TrimSpace(reason)))
}
