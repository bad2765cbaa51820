package kv

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/vfs"
)

// Badger writes through shared mappings of sparse files. If the file system cannot allocate a
// block, the kernel sends SIGBUS, which kills the process and all of its drives. Four measures
// prevent this:
//
//   - Commits are rejected once Config.CheckSpace reports too little space to flush the memtables.
//   - Compactions, which run even without commits, wait for space before each table (Compactions).
//   - The space for each table is allocated before Badger maps it, unless space is short (Ballast).
//   - Memtable logs are redirected to memory right after they are created (redirectToMemory).

// logSuffix is the file name suffix of memtable logs.
const logSuffix = ".mem"

// CheckSpace returns an error if there is too little free space to write to the database.
func (d *DB) CheckSpace() error {
	if d.cfg.CheckSpace == nil {
		return nil
	}
	return d.cfg.CheckSpace()
}

// logLimitChange logs a message if Ballast.LimitErr has started or stopped returning an error. It
// takes the previous state and returns the current one.
func (d *DB) logLimitChange(wasLimited bool) bool {
	err := d.ballast.LimitErr()
	if err != nil && !wasLimited {
		d.cfg.Logger.Warn("disk quota is almost exhausted; the drive accepts only reads and deletions", "error", err)
	} else if err == nil && wasLimited {
		d.cfg.Logger.Info("disk quota no longer limits writes to the drive")
	}
	return err != nil
}

// redirectLogsLoop redirects the log of each new memtable to memory. The Compactions logger wakes
// it just before Badger creates such a log.
func (d *DB) redirectLogsLoop() {
	for {
		select {
		case <-d.cfg.Compactions.rotated:
			_ = d.withPinnedMemtables(func() error { return nil }) // blocks until Badger has created the new log
			d.redirectNewestLog()
		case <-d.stop:
			return
		}
	}
}

// redirectNewestLog calls redirectToMemory for the log of the newest memtable.
func (d *DB) redirectNewestLog() {
	err := vfs.RetryOpen(func() error {
		newest, err := d.newestLogNumber()
		if err != nil {
			return err
		}
		return d.withPinnedMemtables(func() error {
			// If a newer log has appeared, leave it to redirectLogsLoop.
			if pinned, err := d.newestLogNumber(); err != nil || newest != pinned {
				return err
			}
			return redirectToMemory(filepath.Join(d.realDir, fmt.Sprintf("%05d%s", newest, logSuffix)))
		})
	})
	if err != nil && d.Err() == nil {
		d.cfg.Logger.Warn("cannot map the memtable log; a hung disk may stall the process", "dir", d.cfg.Options.Dir, "error", err)
	}
}

// withPinnedMemtables calls f, and keeps Badger from unmapping its memtable logs in the meantime.
func (d *DB) withPinnedMemtables(f func() error) error {
	txn := d.badger.NewTransaction(false)
	defer txn.Discard()
	var it *badger.Iterator
	if err := d.withMemtable(func() { it = txn.NewIterator(badger.IteratorOptions{SinceTs: math.MaxUint64}) }); err != nil {
		return err
	}
	defer it.Close()
	return f()
}

// newestLogNumber returns the highest memtable log number, or 0 if there are no logs.
func (d *DB) newestLogNumber() (newest int, err error) {
	files, err := os.ReadDir(d.cfg.Options.Dir)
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
