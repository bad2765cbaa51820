//go:build integration

package rescue

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Every key, however unusual, must be saved inside the target directory and must not collide with
// another key.
func TestFolderSavesEveryKeyToUniqueFile(t *testing.T) {
	outside := t.TempDir()
	dir := filepath.Join(outside, "to")
	f, err := NewFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	keys := []string{
		"a", "a/b", "a/b/c", "c/d", "c", "plain", "with space/ü", "../../escape", "..", ".", "/etc/passwd", "x//y", "folder/", "\x00", "a\x00b", `C:\x`, "-rf",
		strings.Repeat("n", 255), strings.Repeat("n", 1024), strings.Repeat("d/", 511) + "e", "_rescue/versions.jsonl", "new\nline",
	}
	items := map[string]*Item{}
	for _, key := range keys {
		for _, version := range []string{"old", "null"} {
			text := key + "\n" + version
			items[text] = newTestItem(key, version, version == "null", text)
			if err := f.Put(t.Context(), items[text]); err != nil {
				t.Errorf("%q: %v", key, err)
			}
		}
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
	files := map[string]bool{}
	for text, v := range items {
		if got, err := os.ReadFile(filepath.Join(dir, v.File)); err != nil || string(got) != text {
			t.Errorf("%q is %q, %v", v.File, got, err)
		}
		if !filepath.IsLocal(v.File) || files[v.File] {
			t.Errorf("%q is outside, or taken twice", v.File)
		}
		files[v.File] = true
	}
	if items["plain\nnull"].File != "b/plain" || items["with space/ü\nnull"].File != "b/with space/ü" {
		t.Errorf("newest versions are in %q and %q", items["plain\nnull"].File, items["with space/ü\nnull"].File)
	}
	if left, err := os.ReadDir(outside); err != nil || len(left) != 1 {
		t.Errorf("entries in the parent directory: %v, %v", left, err)
	}
}

// Put must not overwrite existing files or follow symbolic links out of the directory.
func TestFolderKeepsExistingFiles(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	for _, err := range []error{
		os.Mkdir(filepath.Join(dir, "b"), 0o700),
		os.WriteFile(filepath.Join(dir, "b", "mine"), []byte("mine"), 0o600),
		os.Symlink(outside, filepath.Join(dir, "b", "link")),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	f, err := NewFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, key := range []string{"mine", "link/x"} {
		v := newTestItem(key, "null", true, "theirs")
		if err := f.Put(t.Context(), v); err != nil || v.File == "b/"+key {
			t.Errorf("%s went to %q, %v", key, v.File, err)
		}
	}
	if b, err := os.ReadFile(filepath.Join(dir, "b", "mine")); err != nil || string(b) != "mine" {
		t.Errorf("the file is %q now, %v", b, err)
	}
	if left, err := os.ReadDir(outside); err != nil || len(left) != 0 {
		t.Errorf("files were written through a symbolic link: %v, %v", left, err)
	}
}

func TestTargetMustNotOverlapDrive(t *testing.T) {
	dir := t.TempDir()
	drive := filepath.Join(dir, "mnt", "a")
	if err := os.MkdirAll(drive, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(drive, filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for to, apart := range map[string]bool{"mnt/a": false, "mnt/a/x/y": false, "mnt": false, ".": false, "link": false, "link/new": false, "mnt/ab": true, "out/new": true} {
		if err := CheckNoOverlap(filepath.Join(dir, to), []string{drive}); (err == nil) != apart {
			t.Errorf("%s: %v", to, err)
		}
	}
}
