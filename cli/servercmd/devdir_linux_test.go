package servercmd

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cli/display"
	"holdfast/internal/testsupport/clitest"
)

// TestDevConfirmsMistypedDir checks that a mistyped --dir requires confirmation in a terminal, and
// only causes a warning in a script.
func TestDevConfirmsMistypedDir(t *testing.T) {
	top := t.TempDir()
	if err := os.MkdirAll(filepath.Join(top, "photos1", "drive1"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(top, "photos1", "drive1", "drive.json"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	keyboard, screen := clitest.OpenTerminal(t)
	for dir, hint := range map[string]string{
		"photos1": "", "photos2": "", "films": "", "phtos1": "but there is a test server in " + filepath.Join(top, "photos1"), "Photos1": "but there is a test server",
		"new/photos": "and neither does " + filepath.Join(top, "new"),
	} {
		f := devFlags{dir: filepath.Join(top, dir)}
		var log bytes.Buffer
		if err := f.confirmNewDir(t.Context(), display.Prompter{In: strings.NewReader(""), Out: &log}); err != nil {
			t.Errorf("a script cannot use %s: %v", dir, err)
		}
		if !strings.Contains(log.String(), hint) || hint == "" && log.Len() > 0 {
			t.Errorf("%s: %q, want %q", dir, log.String(), hint)
		}
		if _, err := keyboard.WriteString("n\n"); err != nil {
			t.Fatal(err)
		}
		if err := f.confirmNewDir(t.Context(), display.Prompter{In: screen, Out: screen}); (err != nil) != (hint != "") {
			t.Errorf("%s: after answering no: %v", dir, err)
		}
	}
}
