package server

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/secret"
)

// The test simulates an operator who replaced the healthy disk instead of the failing one.
func TestFailingDiskWithEmptyDrivesIsExplained(t *testing.T) {
	fails, empty := t.TempDir(), t.TempDir()
	// reading its first page returns an I/O error
	if err := os.Symlink("/proc/self/mem", filepath.Join(fails, "keyring.json")); err != nil {
		t.Fatal(err)
	}
	shared, err := secret.Generate(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	cfg := config{Config: Config{Data: []string{fails, empty}, Secret: shared, Network: Network{Expect: 4}}}
	if err := openKeyring(&cfg); err == nil || !strings.Contains(err.Error(), fails) || !strings.Contains(err.Error(), "replace the failing disk") {
		t.Error(err)
	}
}
