package local

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"holdfast/internal/keyfile"
)

const (
	// DevDir is the default --dir of "holdfast dev".
	DevDir = "holdfast-data"
	// devEndpointFile is the file in --dir that holds the URL of the server. The server locks the
	// file while it runs, so a file that is stale or was copied from elsewhere has no effect.
	devEndpointFile = "endpoint"
	// maxEndpointSize is the maximum number of bytes read from devEndpointFile.
	maxEndpointSize = 1024
)

// PublishDevEndpoint records the URL of a running test server in dir. The record is valid until the
// returned file is closed.
func PublishDevEndpoint(dir, endpoint string) (*os.File, error) {
	path := filepath.Join(dir, devEndpointFile)
	if err := keyfile.Replace(path, []byte(endpoint+"\n"), keyfile.Private); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	// This does not block for long: only FindDevEndpoint also takes the lock, and it releases the
	// lock immediately.
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(&os.PathError{Op: "lock", Path: path, Err: err}, f.Close())
	}
	return f, nil
}

// FindDevEndpoint returns the URL of the test server that is running in dir, or "" if there is none.
// Signed requests are sent to this URL, so the file must belong to the current user, and no other
// user may have access to it.
func FindDevEndpoint(dir string) string {
	f, err := os.OpenFile(filepath.Join(dir, devEndpointFile), os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&^keyfile.Private != 0 {
		return ""
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int64(stat.Uid) != int64(os.Geteuid()) {
		return ""
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
		return ""
	}
	text, err := io.ReadAll(io.LimitReader(f, maxEndpointSize))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}
