package servercmd

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestDataDirsRejectJoinedPaths(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"/a /b /c", "a b c", "a\nb", "/a,/b", "/a;/b", "/a:/b", "/mnt/disk{1,2}", "/mnt/*", `"/a"`, "http://n1/a", "my disk", ""} {
		if dirs, err := resolveDataDirs([]string{name}); err == nil || !strings.Contains(err.Error(), "repeated --data flags") {
			t.Errorf("%q became %q, %v", name, dirs, err)
		}
		if name == "" {
			continue
		}
		if err := os.MkdirAll(strings.TrimPrefix(name, "/"), 0o700); err != nil {
			t.Fatal(err)
		}
		here, _ := filepath.Abs(strings.TrimPrefix(name, "/"))
		if dirs, err := resolveDataDirs([]string{strings.TrimPrefix(name, "/")}); err != nil || !slices.Equal(dirs, []string{here}) {
			t.Errorf("existing directory %q resolved to %q, %v", name, dirs, err)
		}
		if dirs, err := resolveDataDirs([]string{here + "/new"}); err != nil || len(dirs) != 1 {
			t.Errorf("a directory below %q became %q, %v", name, dirs, err)
		}
	}
}

// TestDataDirsAcceptMissingPathWithSpace checks that a node still starts when an unmounted drive's
// directory is missing and has a space in its name.
func TestDataDirsAcceptMissingPathWithSpace(t *testing.T) {
	dir := t.TempDir()
	formatted, away := filepath.Join(dir, "disk 1"), filepath.Join(dir, "Ann's disk")
	if err := os.Mkdir(formatted, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(formatted, "drive.json"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if dirs, err := resolveDataDirs([]string{formatted, away}); err != nil || !slices.Equal(dirs, []string{formatted, away}) {
		t.Errorf("%q, %v", dirs, err)
	}
	if dirs, err := resolveDataDirs([]string{formatted, filepath.Join(dir, "b") + " " + filepath.Join(dir, "c")}); err == nil {
		t.Errorf("two joined paths were accepted: %q", dirs)
	}
}

func TestJoinedPathsLogWarning(t *testing.T) {
	for dir, want := range map[string]bool{"/a /b /c": true, "/a,/b": true, "/mnt/my disk/a": false, "/mnt/a": false} {
		var log bytes.Buffer
		warnAboutJoinedPaths([]string{dir}, slog.New(slog.NewTextHandler(&log, nil)))
		if strings.Contains(log.String(), "looks like a list of directories") != want {
			t.Errorf("%q: %q", dir, log.String())
		}
	}
}
