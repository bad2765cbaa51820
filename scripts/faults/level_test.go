package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestExtraLevelEditMatchesSource checks that the edit made by buildWithExtraLevel still applies.
func TestExtraLevelEditMatchesSource(t *testing.T) {
	source, err := os.ReadFile(filepath.Join("..", "..", levelFile))
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(source), currentLevelSource); n != 1 {
		t.Errorf("%s contains %q %d times, want 1", levelFile, currentLevelSource, n)
	}
}
