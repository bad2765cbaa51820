// Package keyfile reads and writes small files that hold secrets. Writes are atomic and durable,
// and never expose a secret to other users.
package keyfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"unicode"

	"holdfast/internal/plaintext"
	"holdfast/internal/redact"
)

// MaxSize is the maximum file size in bytes that Read accepts. It is far larger than any real
// secret.
const MaxSize = 64 << 10

// File modes for Create and Replace.
const (
	Private fs.FileMode = 0o600 // secrets
	Public  fs.FileMode = 0o644 // certificates
)

// ErrInsecureMode is returned for a secret file that users other than its owner can read or write.
var ErrInsecureMode = errors.New("other users can read it")

// Create atomically creates a file, or returns fs.ErrExist if it already exists. If two processes
// race, one succeeds and neither sees a partial file.
func Create(path string, content []byte, mode fs.FileMode) error {
	return write(path, content, mode, func(temp string) error {
		// Unlike a rename, a hard link fails if the target exists.
		return os.Link(temp, path)
	})
}

// Replace atomically creates or replaces a file.
func Replace(path string, content []byte, mode fs.FileMode) error {
	return write(path, content, mode, func(temp string) error { return os.Rename(temp, path) })
}

func write(path string, content []byte, mode fs.FileMode, publish func(temp string) error) error {
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, "."+filepath.Base(path)+".*") // mode 0600
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }() // fails harmlessly after a rename
	_, err = f.Write(content)
	err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close())
	if err != nil {
		return err
	}
	if err := publish(f.Name()); err != nil {
		return err
	}
	return syncDir(dir)
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Permission bits that a secret file must not have.
const (
	forbiddenForPrivate fs.FileMode = 0o077
	forbiddenForGroup   fs.FileMode = 0o037 // allows group read access
)

// forbiddenPermissions returns the permission bits that a secret file must not have. The result is
// normally defaultMask. If the file is owned by another user, it is allowed to be group-readable,
// because Kubernetes mounts secrets that way.
func forbiddenPermissions(info fs.FileInfo, defaultMask fs.FileMode) fs.FileMode {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && int64(stat.Uid) != int64(os.Geteuid()) {
		return forbiddenForGroup
	}
	return defaultMask
}

// Read returns the text of a secret file as UTF-8 without a byte order mark, converting from UTF-16
// if necessary. It rejects files that other users can access (ErrInsecureMode), non-regular files,
// and files larger than MaxSize. It accepts the modes that container platforms impose on files.
func Read(path string) ([]byte, error) { return read(path, forbiddenForPrivate) }

// ReadBytes is like Read, but returns the raw bytes. Use it for binary keys.
func ReadBytes(path string) ([]byte, error) { return readBytes(path, forbiddenForPrivate) }

func read(path string, forbidden fs.FileMode) ([]byte, error) {
	b, err := readBytes(path, forbidden)
	if err != nil {
		return nil, err
	}
	text, err := plaintext.ToUTF8(b)
	if err != nil {
		clear(b)
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(text) > 0 && &text[len(text)-1] != &b[len(b)-1] { // text is a converted copy
		clear(b)
	}
	return text, nil
}

func readBytes(path string, forbidden fs.FileMode) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, redact.OpenError(err)
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat() // Stat the open file, so that it cannot be swapped after the check.
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	if perm := info.Mode().Perm(); perm&forbiddenPermissions(info, forbidden) != 0 && !isModeSetByPlatform(f, info) {
		return nil, fmt.Errorf("insecure permissions on %s (mode %04o): %w; run: chmod %o %s", path, perm, ErrInsecureMode, 0o666&^forbidden, path)
	}
	b, err := io.ReadAll(io.LimitReader(f, MaxSize+1))
	if err != nil {
		return nil, err
	}
	if len(b) > MaxSize {
		clear(b)
		return nil, fmt.Errorf("secret file %s exceeds the maximum size of %d bytes; check the path", path, MaxSize)
	}
	return b, nil
}

// ReadLine reads a token, key or password from a file that consists of a single line. Errors never
// include the file's content.
func ReadLine(path string) (string, error) { return readLine(path, forbiddenForPrivate) }

// ReadLineAllowGroup is like ReadLine, but also accepts group-readable files. Vault Agent, for
// example, creates token files with mode 0640.
func ReadLineAllowGroup(path string) (string, error) { return readLine(path, forbiddenForGroup) }

func readLine(path string, forbidden fs.FileMode) (string, error) {
	b, err := read(path, forbidden)
	if err != nil {
		return "", err
	}
	defer clear(b)
	line := strings.TrimSpace(string(b))
	switch {
	case line == "":
		return "", fmt.Errorf("%s is empty", path)
	case strings.ContainsAny(line, "\r\n"):
		return "", fmt.Errorf("secret file %s must contain exactly one line", path)
	case strings.ContainsFunc(line, unicode.IsControl):
		return "", fmt.Errorf("%s is not a text file", path)
	}
	return line, nil
}
