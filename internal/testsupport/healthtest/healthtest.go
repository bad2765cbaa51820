// Package healthtest lists the problem codes, for tests that must cover all of them.
package healthtest

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// Codes returns every code that package health declares. The test must run inside the repository.
func Codes(t *testing.T) (codes []string) {
	t.Helper()
	var source []byte
	for dir := "."; source == nil && len(dir) < len("../../../../.."); dir = filepath.Join(dir, "..") {
		source, _ = os.ReadFile(filepath.Join(dir, "internal/health/codes.go"))
	}
	for _, found := range regexp.MustCompile(`Code = "([^"]+)"`).FindAllSubmatch(source, -1) {
		codes = append(codes, string(found[1]))
	}
	if len(codes) == 0 {
		t.Fatal("cannot find the problem codes")
	}
	return codes
}
