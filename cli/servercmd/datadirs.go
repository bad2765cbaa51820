package servercmd

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"holdfast/cli/cmdline"
	"holdfast/internal/vfs"
	"holdfast/node/drive"
	"holdfast/server"
)

// metadataFlag is the name of the flag that lists the directories of the metadata drives.
const metadataFlag = "metadata"

// checkDataArgs validates data directories that were given as arguments. flagDirs holds the values
// of --data. The check is strict, because a stray word, as in "--console true", would otherwise be
// treated as a directory and formatted as a drive.
func checkDataArgs(args, flagDirs []string) error {
	for _, arg := range args {
		switch {
		case strings.Contains(arg, "://"):
			return fmt.Errorf("%q is a URL, not a data directory; list only local directories, and connect the nodes with --join and --expect, or use --minio-compatible", arg)
		case strings.IndexAny(arg, "/.~") != 0 && !cmdline.FileExists(arg):
			return fmt.Errorf("unexpected argument %q; the path of a new data directory must start with / or ./", arg)
		}
	}
	if len(args) > 0 && len(flagDirs) > 0 {
		return fmt.Errorf("unexpected argument %q: data directories are already set with --data, HOLDFAST_DATA or --config", args[0])
	}
	return nil
}

// resolveDataDirs expands and validates the values of --data, and returns them as absolute paths.
func resolveDataDirs(paths []string) ([]string, error) {
	return resolveDriveDirs(cmdline.DataFlag, paths)
}

// resolveDriveDirs implements resolveDataDirs for the named flag.
func resolveDriveDirs(flag string, paths []string) ([]string, error) {
	var all []string
	paths, err := expandDataDirs(paths)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	firstStart := !slices.ContainsFunc(paths, func(d string) bool {
		return cmdline.FileExists(filepath.Join(drive.DataDir(vfs.OS{}, d), "drive.json"))
	})
	for _, d := range paths {
		d, err := cmdline.ExpandHome(d)
		if err != nil {
			return nil, fmt.Errorf("--%s %w", flag, err)
		}
		if d == "" || !cmdline.FileExists(d) && server.LooksLikePathList(filepath.Clean(d), firstStart) {
			return nil, fmt.Errorf("--%s %q is not a directory; create it, or specify multiple drives with repeated --%[1]s flags or a comma-separated list in %[3]s", flag, d, cmdline.EnvName(flag))
		}
		path, err := filepath.Abs(d) // The cluster stores this path, so it must not depend on the working directory.
		if err != nil {
			return nil, err
		}
		if slices.Contains(all, path) {
			return nil, fmt.Errorf("--%s %s is specified twice", flag, d)
		}
		all = append(all, path)
	}
	return all, nil
}

// expandDataDirs expands ranges such as {1...4} in paths. A path that already exists is not
// expanded, because release 0.1.0 did not support ranges and may have created a directory with that
// literal name.
func expandDataDirs(paths []string) (expanded []string, err error) {
	for _, d := range paths {
		names := []string{d}
		if home, err := cmdline.ExpandHome(d); err != nil || !cmdline.FileExists(home) {
			if names, err = cmdline.ExpandRanges(d); err != nil {
				return nil, err
			}
		}
		expanded = append(expanded, names...)
	}
	return expanded, nil
}

// warnAboutJoinedPaths logs a warning for each path that looks like a list of directories. Release
// 0.1.0 treated such a list as the path of a single drive, so the data stored there has no
// redundancy.
func warnAboutJoinedPaths(dirs []string, log *slog.Logger) {
	for _, d := range dirs {
		if regexp.MustCompile(`[\s,;:]+[/~]`).MatchString(d) {
			log.Warn("drive path looks like a list of directories, but is used as a single drive; pass one --data flag per drive", "path", d)
		}
	}
}
