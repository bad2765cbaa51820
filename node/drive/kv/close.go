package kv

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/ristretto/v2/z"

	"holdfast/internal/kind"
)

var errClosing = kind.Wrap(kind.Unavailable, badger.ErrDBClosed, "kv")

// Close flushes the memtable and closes the database. No transaction may be open. Close abandons
// compactions that are waiting and flushes that fail, so it blocks only while the disk hangs.
//
// After an error, the transactions above FlushedVersion may be missing when the database is opened
// again. A compaction that is rolled back is not an error.
func (d *DB) Close() error {
	d.closing.Do(func() { d.closeErr = d.close() })
	return d.closeErr
}

func (d *DB) close() error {
	close(d.cfg.Compactions.closing)
	close(d.stop)
	<-d.stopped
	d.refreshing.Lock() // waits for the last refresh, which must not use tables that Badger has closed
	d.releaseVersionHolds()
	d.refreshing.Unlock()
	d.prepareLastFlush()
	err := d.badger.Close()
	d.stopTracing()
	d.ballast.Close()
	if releaseUnflushedMemtables(d.badger) {
		err = errors.Join(err, fmt.Errorf("kv: cannot flush the memtable to %s", d.cfg.Options.Dir))
	}
	layout, layoutErr := d.finalLayout()
	saveErr := d.saveLayout(layout)
	d.closeFiles(func(p tableLevel) bool { return saveErr != nil || slices.Contains(layout, p) })
	return errors.Join(err, layoutErr, saveErr)
}

// finalLayout returns the tables to list in the manifest after Badger has closed. If the result of
// a compaction cannot be trusted, these are the current table set and the memtables flushed since.
// The layout is valid even if there is an error, but then lacks the latest transactions.
func (d *DB) finalLayout() ([]tableLevel, error) {
	check := func(p tableLevel) error {
		if d.tables[p.id] != nil {
			return nil
		}
		h, err := openTable(table.NewFilename(p.id, d.cfg.Options.Dir))
		if err != nil {
			return err
		}
		return h.close()
	}
	layout := d.tableLayout()
	if d.Err() == nil && !slices.ContainsFunc(layout, func(p tableLevel) bool { return check(p) != nil }) {
		return layout, nil
	}
	slices.SortFunc(layout, func(a, b tableLevel) int { return cmp.Compare(a.id, b.id) })
	kept := slices.Clone(d.layout)
	for _, p := range layout {
		if p.level > 0 || p.t.MaxVersion() <= d.current.maxVersion {
			continue
		}
		if err := check(p); err != nil {
			return kept, err
		}
		kept = append(kept, p)
	}
	return kept, nil
}

// closeFiles releases the table set, and deletes the tables that are not needed. It also
// releases the files that Badger leaves open after an error, because they would keep a failed file
// system from being unmounted.
func (d *DB) closeFiles(needed func(tableLevel) bool) {
	files := takeAuxiliaryFiles(d.badger)
	for _, p := range slices.Concat(d.layout, d.tableLayout()) {
		if files = append(files, p.t.MmapFile); needed(p) {
			p.t.IncrRef()
		} else if d.tables[p.id] == nil {
			os.Remove(p.t.Filename()) // the output of a compaction that was rolled back
		}
	}
	d.releaseTableSet(d.swapTableSet(&tableSet{refs: 1}, nil, nil))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.oldSets > 0 {
		return // an iterator is still open, and would unmap its tables a second time
	}
	for _, f := range files {
		if f.Fd.Close() == nil && f.Data != nil { // Badger has neither closed nor unmapped the file
			_ = z.Munmap(f.Data)
		}
	}
	if d.Err() != nil || d.isOffline() {
		d.releaseAbandonedFiles()
	}
}

// releaseAbandonedFiles releases the files to which Badger has dropped all references without
// closing them, as it does if it cannot sync a table or open the database.
func (d *DB) releaseAbandonedFiles() {
	if info, err := os.Stat(d.realDir); err != nil || os.SameFile(info, d.dirInfo) {
		unmapAll(d.realDir)
	}
	runtime.GC() // finalizers close the descriptors
}
