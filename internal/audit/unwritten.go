package audit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// unwrittenCounter persists the number of lines that are queued in memory because the log cannot be
// written. If the process is killed, the next one reports them as lost. The file has a fixed
// length, so it can be overwritten even on a full disk.
type unwritten struct {
	file *os.File
	said uint64
	// inherited is the count left by the previous process. It is cleared once it has been logged.
	before uint64
}

func openUnwritten(dir string) (*unwritten, error) {
	f, err := os.OpenFile(filepath.Join(dir, "unwritten"), os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	u := &unwritten{file: f}
	text := make([]byte, 20)
	n, _ := f.ReadAt(text, 0) // A new file is empty.
	if u.said, err = strconv.ParseUint(strings.TrimSpace(string(text[:n])), 10, 64); err == nil {
		u.before = u.said
		return u, nil
	}
	u.said = 1 // Force the first write, which allocates the disk space.
	if err := u.say(0); err != nil {
		return nil, errors.Join(fmt.Errorf("audit: %w", err), f.Close())
	}
	return u, nil
}

// store persists the number of lines that this process has queued.
func (u *unwritten) say(lines uint64) error {
	if u == nil {
		return nil
	}
	if lines += u.before; u.said == lines {
		return nil
	}
	if _, err := u.file.WriteAt(fmt.Appendf(nil, "%020d", lines), 0); err != nil {
		return err
	}
	u.said = lines
	return u.file.Sync()
}
