package audit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// unwrittenCounter stores in a file how many lines are queued in memory while the log cannot be
// written. If the process is killed, those lines are reported as lost after the restart. The file
// has a fixed length, so it can be overwritten even on a full disk.
type unwrittenCounter struct {
	file   *os.File
	stored uint64
	// inherited is the count left by the previous process. It is reset to zero after it has been
	// recorded in a gap event.
	inherited uint64
}

func openUnwrittenCounter(dir string) (*unwrittenCounter, error) {
	f, err := os.OpenFile(filepath.Join(dir, "unwritten"), os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	u := &unwrittenCounter{file: f}
	text := make([]byte, 20)
	n, _ := f.ReadAt(text, 0) // A new file is empty.
	if u.stored, err = strconv.ParseUint(strings.TrimSpace(string(text[:n])), 10, 64); err == nil {
		u.inherited = u.stored
		return u, nil
	}
	u.stored = 1 // Force the first write, which allocates the disk space.
	if err := u.store(0); err != nil {
		return nil, errors.Join(fmt.Errorf("audit: %w", err), f.Close())
	}
	return u, nil
}

// store persists the number of lines that this process has queued.
func (u *unwrittenCounter) store(lines uint64) error {
	if u == nil {
		return nil
	}
	if lines += u.inherited; u.stored == lines {
		return nil
	}
	if _, err := u.file.WriteAt(fmt.Appendf(nil, "%020d", lines), 0); err != nil {
		return err
	}
	u.stored = lines
	return u.file.Sync()
}
