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

// Room returns an error if nothing may be written to the database now.
func (d *DB) Room() error {
	if d.cfg.Room == nil {
		return nil
	}
	return d.cfg.Room()
}

// logLimit reports whether the ballast is limited, and logs it if that differs from before.
func (d *DB) logLimit(before bool) bool {
	err := d.ballast.Limited()
	if err != nil && !before {
		d.cfg.Logger.Warn("the drive is close to a quota, and accepts only reads and deletions", "error", err)
	} else if err == nil && before {
		d.cfg.Logger.Info("the drive is no longer close to a quota")
	}
	return err != nil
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
