//go:build integration

package main

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// The linker ignores -X for a variable that does not exist, so a rename would go unnoticed.
func TestBuildEnablesBufferPoisoning(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "hostile")
	if err := buildPackage(t.Context(), "./testdata/hostile", binary); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(binary).Output(); err != nil || string(out) != "true" {
		t.Errorf("buffer.Poisoning() = %q, %v; want true", out, err)
	}
}
