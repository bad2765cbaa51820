package main

import (
	"errors"
	"fmt"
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

func TestPlantedBugNeedsPassingControl(t *testing.T) {
	t.Chdir(t.TempDir())
	const source = `package sample
import "testing"
const bug = false
func TestDetects(t *testing.T) { if bug { t.Fail() } }
func TestAlwaysFails(t *testing.T) { t.Fail() }
func TestNeverFails(t *testing.T) {}
`
	if err := errors.Join(os.WriteFile("go.mod", []byte("module sample"), 0o600), os.WriteFile("a_test.go", []byte(source), 0o600)); err != nil {
		t.Fatal(err)
	}
	controls := controlResults{}
	for test, want := range map[string]string{"TestDetects": "TestDetects <nil>", "TestAlwaysFails": "without the bug", "TestNeverFails": "all tests passed"} {
		p := plantedBug{file: "a_test.go", from: "false", to: "true", pkg: ".", test: test}
		if got := fmt.Sprintln(p.detect(t.Context(), t.TempDir(), controls)); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", test, got, want)
		}
	}
}
