package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"holdfast/internal/plaintext"
	"holdfast/internal/sysinfo"
)

// protectedHomeDirs lists the directories that the server cannot access when it runs under the
// packaged systemd unit, which sets ProtectHome.
var protectedHomeDirs = []string{"/home", "/root", "/run/user"}

// ExplainPermissionError extends a file permission error with the name of the current user and a
// command that fixes the problem. It returns other errors unchanged.
func ExplainPermissionError(err error) error {
	var pathErr *fs.PathError
	if !errors.Is(err, fs.ErrPermission) || !errors.As(err, &pathErr) {
		return err
	}
	return fmt.Errorf("%w; %s", err, permissionHelp(pathErr.Path))
}

// permissionHelp returns advice on how to give this process access to path.
func permissionHelp(path string) string {
	username := strconv.Itoa(os.Geteuid())
	if u, err := user.LookupId(username); err == nil {
		username = u.Username
	}
	if os.Getenv("INVOCATION_ID") != "" { // set by systemd
		for _, dir := range protectedHomeDirs {
			if isWithinDir(path, dir) {
				return fmt.Sprintf("the systemd service cannot access anything below %s: use another directory", dir)
			}
		}
	}
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir() && isMountPoint(path) && sysinfo.InContainer():
		return fmt.Sprintf("the container runs as user %s and must own this volume, so run on the host: chown -R %s HOST-DIRECTORY", username, plaintext.ShellWord(strconv.Itoa(os.Geteuid()), "USER"))
	case err == nil && !info.IsDir():
		return fmt.Sprintf("the server runs as user %s and needs read access to the file: chown %s %s", username, plaintext.ShellWord(username, "USER"), plaintext.ShellWord(path, "PATH"))
	case err == nil:
		return fmt.Sprintf("the server runs as user %s and must own the directory: chown -R %s %s", username, plaintext.ShellWord(username, "USER"), plaintext.ShellWord(path, "PATH"))
	}
	return fmt.Sprintf("the server runs as user %s and must own the directory: install -d -o %s %s", username, plaintext.ShellWord(username, "USER"), plaintext.ShellWord(path, "PATH"))
}

func isWithinDir(path, dir string) bool {
	path = filepath.Clean(path)
	return path == dir || strings.HasPrefix(path, dir+"/")
}
