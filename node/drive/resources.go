package drive

import (
	"os"
	"path/filepath"

	"holdfast/internal/sysinfo"
)

const (
	// filesPerDrive covers the cached handles of 128 blob files and of 64 segments in each of the two
	// logs, plus 64 for memtables, spare files and uploads in progress.
	filesPerDrive = 320
	// mappingsPerDrive covers the memtables and Badger's other files that are not tables.
	mappingsPerDrive = 16
	// mappingsPerTable counts Badger's mapping and the mapping in package kv. Only Badger keeps the
	// file open.
	mappingsPerTable = 2
)

// ResourceUse returns how many open files and memory mappings the given number of drives can use,
// if their databases have the given total number of tables.
func ResourceUse(drives, tables int) sysinfo.Limits {
	return sysinfo.Limits{Files: drives*filesPerDrive + tables, Mappings: drives*mappingsPerDrive + tables*mappingsPerTable}
}

// CountTables returns the number of database tables of the drive at path, which need not be open.
func CountTables(path string) (n int, err error) {
	entries, err := os.ReadDir(filepath.Join(path, badgerName))
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".sst" {
			n++
		}
	}
	return n, err
}
