package redact

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// OpenError returns err, the result of opening a file that a user specified, without the file's
// name if that name may be the secret that belongs in the file. The result wraps the same cause.
func OpenError(err error) error {
	pathErr, ok := errors.AsType[*fs.PathError](err)
	if !ok || isFileName(pathErr.Path) {
		return err
	}
	return fmt.Errorf("%s %s: %w (the name is hidden in case it is a secret; specify the path of a file, not its content)", pathErr.Op, placeholder, pathErr.Err)
}

// isFileName reports whether path exists, starts with an existing directory, or is a conventional
// name such as cluster.secret. The working directory does not count, because flags prepend it to
// any relative value.
func isFileName(path string) bool {
	if _, err := os.Lstat(path); err == nil {
		return true
	}
	start := 0
	if dir, err := os.Getwd(); err == nil && strings.HasPrefix(path, dir+"/") {
		start = len(dir) + 1
	}
	name := strings.TrimLeft(path[start:], "/")
	if i := strings.IndexByte(name, '/'); i > 0 {
		if info, err := os.Stat(path[:len(path)-len(name)+i]); err == nil && info.IsDir() {
			return true
		}
	}
	extensions := []string{".secret", ".key", ".token", ".env", ".pem", ".crt", ".txt", ".json", ".yaml", ".yml"}
	return name == "credentials" || slices.Contains(extensions, filepath.Ext(name)) && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz-_./") == ""
}
