package kv

import (
	"errors"
	"fmt"
	"io/fs"
	"runtime/debug"
	"slices"
	"syscall"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/vfs"
)

// diagnosisTTL is how long the result of rereading a table is reused for further failed reads.
const diagnosisTTL = time.Minute

var errPageFault = errors.New("cannot load a mapped page")

func isCorruption(err error) bool { return kind.Is(err, kind.Corrupt) }

// isDamage reports whether err is about corrupt or unreadable data.
func isDamage(err error) bool { return isCorruption(err) || errors.Is(err, vfs.ErrUnreadable) }

// isShortage reports whether err was caused by a lack of file descriptors or memory.
func isShortage(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// corruptTableError returns the error for wrong content. Before it leaves this package, a second
// read must confirm it.
func corruptTableError(path string, err error) error {
	return kind.Wrap(kind.Corrupt, err, "kv: %s", path)
}

// readError returns the error for a failure to open or read a file.
func readError(path string, err error) error {
	if isShortage(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("kv: read %s: %w", path, err)
	}
	return kind.Wrap(kind.Unavailable, fmt.Errorf("%w: %w", vfs.ErrUnreadable, err), "kv: %s", path)
}

// unconfirmedError returns the error for wrong content that a second read did not find.
func unconfirmedError(suspicion error) error {
	return kind.Wrap(kind.Unavailable, vfs.ErrUnreadable, "%s; a second read found no corruption", suspicion.Error())
}

// badBlockError identifies the table in which Badger's table reader rejected a block.
type badBlockError struct{ table *tableHandle }

func (badBlockError) Error() string { return "invalid block" }

// catchFaults calls f. It converts a memory fault to a read error. Any other panic becomes a
// corruption error, because Badger's table reader parses a block before it verifies the checksum.
func catchFaults(path string, f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch v := recover().(type) {
		case nil:
		case interface{ Addr() uintptr }:
			err = readError(path, errPageFault)
		default:
			err = corruptTableError(path, fmt.Errorf("invalid block: %v", v))
		}
	}()
	return f()
}

// diagnose rereads the tables that may have caused a corruption error, and returns the error to
// report instead. The result is never nil.
func diagnose(suspicion error, candidates ...*tableHandle) error {
	if bad, ok := errors.AsType[badBlockError](suspicion); ok && slices.Contains(candidates, bad.table) {
		candidates = []*tableHandle{bad.table}
	}
	for _, h := range candidates {
		if err := h.reread(); err != nil {
			return err
		}
	}
	return unconfirmedError(suspicion)
}

// reread verifies the table on the disk. If the table is intact there, the page cache must be
// wrong, so reread evicts the table from it.
func (h *tableHandle) reread() error {
	h.diagnosing.Lock()
	defer h.diagnosing.Unlock()
	if time.Since(h.diagnosedAt) < diagnosisTTL && !isShortage(h.diagnosis) {
		return h.diagnosis
	}
	if h.diagnosis = checkTableOnDisk(h.path); h.diagnosis == nil {
		releasePages(h.pinned.Data)
		releasePages(h.blockPages)
		_ = vfs.DropCache(h.path) // on failure, reads keep failing until the next attempt
	}
	h.diagnosedAt = time.Now()
	return h.diagnosis
}

// reportDamage calls Config.OnDamage if err is about corrupt or unreadable data.
func (d *DB) reportDamage(err error) {
	if isDamage(err) && d.cfg.OnDamage != nil {
		go d.cfg.OnDamage(err)
	}
}
