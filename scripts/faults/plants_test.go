package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestPlantedBugsMatchSource checks that every source edit still applies, so that outdated edits
// are caught without running the slow plants command.
func TestPlantedBugsMatchSource(t *testing.T) {
	for _, p := range plantedBugs {
		for _, c := range p.edits() {
			source, err := os.ReadFile(filepath.Join("..", "..", c.file))
			if err != nil {
				t.Error(err)
			} else if !strings.Contains(string(source), c.from) {
				t.Errorf("%s: %s no longer contains the code to replace", p.name, c.file)
			}
		}
	}
}
