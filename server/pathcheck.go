package server

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Patterns that match a list of directories passed as a single path. pathListPattern always
// applies. Braces, wildcards, quotes and spaces can be part of the real name of a missing drive, so
// suspiciousPathPattern applies only before any drives exist.
const (
	pathListPattern       = `,|[\s;:]+[/~]`
	suspiciousPathPattern = `[\s{}*?"']`
)

// LooksLikePathList reports whether a nonexistent path appears to be a list of several paths. Using
// it would create one drive where several were intended. firstStart indicates that no drives exist
// yet.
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
