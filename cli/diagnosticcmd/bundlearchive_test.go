package diagnosticcmd

import (
	"archive/zip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/cli/cmdline"
	"holdfast/cluster/diagnostics"
)

func TestBundleMemberNamesAreSafe(t *testing.T) {
	a, err := createBundleArchive(t.TempDir(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	names := []string{"../../etc", "/abs", `C:\x`, "CON", "node", "NODE", "node", "", ".", "a\x00\n\x1b[2J", "узел", "dot. ", strings.Repeat("x", 500)}
	for i, name := range names {
		files := diagnostics.NodeFiles{Files: map[string][]byte{"log.txt": []byte("x"), "../escape": []byte("x")}}
		if _, err := a.addNode(i+1, diagnostics.Member{Name: name}, files); err != nil {
			t.Fatal(err)
		}
	}
	a.size = maxBundleBytes
	if n, _ := a.addNode(99, diagnostics.Member{}, diagnostics.NodeFiles{Files: map[string][]byte{"log.txt": nil}}); !strings.Contains(n.Error, "limit") {
		t.Errorf("a full bundle accepted a node: %+v", n)
	}
	if err := a.commit(); err != nil {
		t.Fatal(err)
	}
	archive, err := zip.OpenReader(a.path)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	safe, seen := regexp.MustCompile(`^holdfast-bundle/\d+-[\w-]{0,40}/log\.txt$`), map[string]bool{}
	for _, f := range archive.File {
		if seen[strings.ToLower(f.Name)] = true; !safe.MatchString(f.Name) || f.Mode() != 0o600 {
			t.Errorf("member %q has mode %v", f.Name, f.Mode())
		}
	}
	if len(seen) != len(names) {
		t.Errorf("got %d distinct members, want %d", len(seen), len(names))
	}
}

func TestBundleIsPrivateAndOverwritesNothing(t *testing.T) {
	dir := t.TempDir()
	path, link := filepath.Join(dir, "b.zip"), filepath.Join(dir, "link.zip")
	a, err := createBundleArchive(path, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("Stat returned %v, %v", info, err)
	}
	if err := os.Symlink(filepath.Join(dir, "elsewhere"), link); err != nil {
		t.Fatal(err)
	}
	for _, existing := range []string{path, link} {
		if _, err := createBundleArchive(existing, time.Now()); err == nil || !strings.Contains(err.Error(), "already exists") {
			t.Errorf("%s: got %v", existing, err)
		}
	}
	a.discard()
	if cmdline.FileExists(path) {
		t.Error("an unfinished bundle was left behind")
	}
}
