package server

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// These patterns detect a list of directories that was mistakenly passed as a single path.
// pathListPattern is checked at every start. suspiciousPathPattern matches braces, wildcards,
// quotes and spaces, and is checked only at the first start. At later starts, a path with those
// characters may belong to a real drive that is missing.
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
