package server

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Patterns that detect a list of directories that was passed as a single path. pathListPattern is
// always checked. suspiciousPathPattern is checked only at the first start. Later, a nonexistent
// path with braces, wildcards, quotes or spaces may be the real name of a missing drive.
const (
	pathListPattern       = `,|[\s;:]+[/~]`
	suspiciousPathPattern = `[\s{}*?"']`
)

// LooksLikePathList reports whether a nonexistent path appears to be a list of several paths. Using
// such a path would create one drive where several were intended. firstStart indicates that no
// drives exist yet.
func LooksLikePathList(path string, firstStart bool) bool {
	parent := filepath.Dir(path)
	for !pathExists(parent) && parent != filepath.Dir(parent) {
		parent = filepath.Dir(parent)
	}
	missing := strings.TrimPrefix(path, parent) // the part that would be created
	return regexp.MustCompile(pathListPattern).MatchString(missing) || firstStart && regexp.MustCompile(suspiciousPathPattern).MatchString(missing)
}

func pathExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
