package kv

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"holdfast/internal/vfs"
)

// Badger writes through shared mappings of files that have holes. Where the file system has no block for a hole, the
// kernel answers with SIGBUS, and that ends the process with all its drives. So:
//
//   - Nothing is committed any more once Config.Room says that there is too little room for the tables of the memtables.
//   - Compactions make tables whether anything is committed or not. They wait for room before each (Compactions).
//   - The space of each table is allocated before Badger maps it, unless space is short (Ballast).
//   - The logs of memtables go to the disk for a moment only (divert).

// logSuffix ends the names of the memtables' logs.
const logSuffix = ".mem"

// Room says why nothing may be written to the database now, or nil. Who writes past Txn asks it first.
func (d *DB) Room() error {
	d.ballast.coverFlush() // any commit can start one
	if d.cfg.Room == nil {
		return d.ballast.Err()
	}
	return d.cfg.Room()
}

// followLogs diverts the log of each new memtable. Compactions hears of it just before Badger makes it.
func (d *DB) followLogs() {
	if d.cfg.Compactions == nil {
		return
	}
	for {
		select {
		case <-d.cfg.Compactions.rotated:
			d.pin()() // this returns when the log is there
			d.divertLog()
		case <-d.stop:
			return
		}
	}
}

// divertLog keeps what is written to the newest memtable's log from the disk.
func (d *DB) divertLog() {
	err := vfs.Patiently(func() error {
		newest, err := d.newestLog()
		if err != nil {
			return err
		}
		let := d.pin() // the memtables, too
		defer let()
		if pinned, err := d.newestLog(); err != nil || newest != pinned { // there is a newer one, which followLogs hears of
			return err
		}
		return divert(filepath.Join(d.cfg.Dir, fmt.Sprintf("%05d%s", newest, logSuffix)))
	})
	if err != nil {
		d.cfg.Logger.Warn("should the disk hang, the whole process may: the log of a memtable stays on it", "dir", d.cfg.Dir, "error", err)
	}
}

// newestLog is the highest number of a memtable's log, 0 without one.
func (d *DB) newestLog() (newest int, err error) {
	files, err := os.ReadDir(d.cfg.Dir)
	if err != nil {
		return 0, fmt.Errorf("kv: %w", err)
	}
	for _, f := range files {
		name, isLog := strings.CutSuffix(f.Name(), logSuffix)
		if n, err := strconv.Atoi(name); isLog && err == nil {
			newest = max(newest, n)
		}
	}
	return newest, nil
}
