package keyfile_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"holdfast/internal/keyfile"
)

func TestCreateNeverReplaces(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	var won atomic.Int32
	var wait sync.WaitGroup
	for n := range 8 {
		wait.Go(func() {
			err := keyfile.Create(path, bytes.Repeat([]byte{byte('a' + n)}, 1000), keyfile.Private)
			if err == nil {
				won.Add(1)
			} else if !errors.Is(err, fs.ErrExist) {
				t.Error(err)
			}
		})
	}
	wait.Wait()
	b, err := keyfile.Read(path)
	if err != nil || won.Load() != 1 || len(b) != 1000 || len(bytes.Trim(b, string(b[:1]))) != 0 {
		t.Fatalf("%d writers won, %d bytes, %v", won.Load(), len(b), err)
	}
	checkSingleFile(t, path, 0o600)
}

func TestReplaceSetsModeAndCleansUp(t *testing.T) {
	path := filepath.Join(t.TempDir(), "cert")
	for _, content := range []string{"one", "two, longer", ""} {
		if err := keyfile.Replace(path, []byte(content), keyfile.Public); err != nil {
			t.Fatal(err)
		}
		if b, err := os.ReadFile(path); err != nil || string(b) != content {
			t.Fatalf("%q, %v", b, err)
		}
		checkSingleFile(t, path, 0o644)
	}
}

func checkSingleFile(t *testing.T, path string, mode fs.FileMode) {
	t.Helper()
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(entries) != 1 {
		t.Fatalf("the directory has %v, %v", entries, err)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode() != mode {
		t.Fatalf("mode %v, %v", info.Mode(), err)
	}
}

func TestReadRejectsInsecureMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if err := keyfile.Create(path, []byte("x"), keyfile.Private); err != nil {
		t.Fatal(err)
	}
	for _, mode := range []fs.FileMode{0o640, 0o604, 0o620, 0o602, 0o644, 0o666, 0o601, 0o777} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		_, err := keyfile.Read(path)
		if !errors.Is(err, keyfile.ErrInsecureMode) || !strings.Contains(err.Error(), "chmod 600 "+path) {
			t.Errorf("mode %o: %v", mode, err)
		}
	}
	for _, mode := range []fs.FileMode{0o600, 0o400} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if _, err := keyfile.Read(path); err != nil {
			t.Errorf("mode %o: %v", mode, err)
		}
	}
}

// Kubernetes mounts secrets as owned by root and readable by the container's group.
func TestReadAcceptsGroupAccessForOtherOwner(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if err := keyfile.Create(path, []byte("x"), keyfile.Private); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(path, 12345, -1); err != nil {
		t.Skip("chown requires root: ", err)
	}
	for mode, taken := range map[fs.FileMode]bool{0o440: true, 0o640: true, 0o660: false, 0o444: false, 0o644: false, 0o450: false} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if _, err := keyfile.Read(path); (err == nil) != taken {
			t.Errorf("mode %o: %v", mode, err)
		}
	}
}

// Vault Agent writes group-readable token files.
func TestReadGroupLineAcceptsGroupReadable(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	if err := keyfile.Create(path, []byte("token\n"), keyfile.Private); err != nil {
		t.Fatal(err)
	}
	for mode, taken := range map[fs.FileMode]bool{0o600: true, 0o400: true, 0o640: true, 0o440: true, 0o660: false, 0o644: false, 0o604: false, 0o602: false, 0o642: false} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		line, err := keyfile.ReadLineAllowGroup(path)
		if taken && (err != nil || line != "token") || !taken && (!errors.Is(err, keyfile.ErrInsecureMode) || !strings.Contains(err.Error(), "chmod 640 "+path)) {
			t.Errorf("mode %o: %q, %v", mode, line, err)
		}
	}
}

func TestReadRejectsInvalidFiles(t *testing.T) {
	dir := t.TempDir()
	if _, err := keyfile.Read(dir); err == nil {
		t.Error("a directory was read")
	}
	if _, err := keyfile.Read(filepath.Join(dir, "none")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no file: %v", err)
	}
	big := filepath.Join(dir, "big")
	if err := keyfile.Create(big, make([]byte, keyfile.MaxSize+1), keyfile.Private); err != nil {
		t.Fatal(err)
	}
	if _, err := keyfile.Read(big); err == nil {
		t.Error("a large file was read")
	}
}

func TestReadDecodesText(t *testing.T) {
	for saved, want := range map[string]string{"\uFEFFtoken\r\n": "token\r\n", "\xff\xfet\x00o\x00": "to", "\xfe\xff\x00t\x00o": "to", "t": "t"} {
		path := filepath.Join(t.TempDir(), "secret")
		if err := keyfile.Create(path, []byte(saved), keyfile.Private); err != nil {
			t.Fatal(err)
		}
		if b, err := keyfile.Read(path); err != nil || string(b) != want {
			t.Errorf("%q became %q, %v", saved, b, err)
		}
	}
}

func TestReadLineRequiresSingleLine(t *testing.T) {
	for saved, want := range map[string]string{"token": "token", " token \r\n\n": "token", "\uFEFFtwo words": "two words"} {
		path := filepath.Join(t.TempDir(), "secret")
		if err := keyfile.Create(path, []byte(saved), keyfile.Private); err != nil {
			t.Fatal(err)
		}
		if line, err := keyfile.ReadLine(path); err != nil || line != want {
			t.Errorf("%q became %q, %v", saved, line, err)
		}
	}
	for saved, want := range map[string]string{"": "is empty", " \r\n": "is empty", "canary\ncanary": "exactly one line", "can\x00ary": "not a text file"} {
		path := filepath.Join(t.TempDir(), "secret")
		if err := keyfile.Create(path, []byte(saved), keyfile.Private); err != nil {
			t.Fatal(err)
		}
		if _, err := keyfile.ReadLine(path); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "canary") {
			t.Errorf("%q: %v, want %q", saved, err, want)
		}
	}
}
