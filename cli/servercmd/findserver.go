package servercmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cli/cmdline"
	"holdfast/cli/miniomode"
	"holdfast/internal/sysinfo"
)

// findServerAddress returns the listen address of the running server that has the settings in
// environ, or "" unless there is exactly one. A container's health check runs with the server's
// environment, but without its flags. The proc parameter is the mount point of procfs.
func findServerAddress(proc string, environ []string) string {
	// Elsewhere, another server with the same variables could answer for one that has died.
	if !sysinfo.InContainer() && os.Getenv(cmdline.EnvName("certs-dir")) == "" {
		return ""
	}
	environ = slices.DeleteFunc(slices.Clone(environ), func(v string) bool {
		return !strings.HasPrefix(v, cmdline.EnvPrefix) && !strings.HasPrefix(v, "MINIO_")
	})
	self := filepath.Join(proc, "self")
	processes, _ := filepath.Glob(filepath.Join(proc, "[0-9]*")) // the pattern is valid
	var found []string
	for _, process := range processes {
		if !isSameFile(self, process, "exe") || !isSameFile(self, process, "ns/net") {
			continue
		}
		argv, theirs := readStrings(process, "cmdline"), readStrings(process, "environ")
		if len(argv) == 0 || slices.ContainsFunc(environ, func(v string) bool { return !slices.Contains(theirs, v) }) {
			continue
		}
		if args := miniomode.TranslateArgs(miniomode.ProgramArgs(argv)); len(args) > 0 && args[0] == "server" {
			found = append(found, serverAddress(args[1:], theirs))
		}
	}
	if len(found) != 1 {
		return ""
	}
	return found[0]
}

// serverAddress returns the listen address of a server with the given arguments and environment, or
// "" if its settings cannot be read.
func serverAddress(args, environ []string) string {
	var f serverFlags
	cmd := f.newCommand()
	if cmd.ParseFlags(args) != nil || f.applyEnvAndFile(cmd) != nil || f.minioMode && miniomode.ApplyAddress(cmd.Flags(), environ) != nil {
		return ""
	}
	return f.base.Address
}

// isSameFile reports whether name refers to the same file in two directories.
func isSameFile(dirA, dirB, name string) bool {
	a, errA := os.Stat(filepath.Join(dirA, name))
	b, errB := os.Stat(filepath.Join(dirB, name))
	return errA == nil && errB == nil && os.SameFile(a, b)
}

// readStrings returns the NUL-terminated strings in a file of a process, or nil if it is unreadable.
func readStrings(process, name string) []string {
	b, err := os.ReadFile(filepath.Join(process, name))
	if err != nil || len(b) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")
}
