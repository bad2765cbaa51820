package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestCachedFileKeepsOnlyCompleteFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "releases", "binary")
	errBuild := errors.New("build failed")
	_, err := cachedFile(path, func(temp string) error {
		return errors.Join(os.WriteFile(temp, []byte("partial"), 0o600), errBuild)
	})
	if !errors.Is(err, errBuild) {
		t.Fatalf("error = %v, want %v", err, errBuild)
	}
	if entries, err := os.ReadDir(filepath.Dir(path)); err != nil || len(entries) != 0 {
		t.Fatalf("cache after a failed build = %v, %v; want it empty", entries, err)
	}
	for _, content := range []string{"first", "second"} {
		got, err := cachedFile(path, func(temp string) error { return os.WriteFile(temp, []byte(content), 0o600) })
		if err != nil {
			t.Fatal(err)
		}
		if data, err := os.ReadFile(got); err != nil || string(data) != "first" {
			t.Errorf("%s call: content = %q, %v; want \"first\"", content, data, err)
		}
	}
}

func TestCacheDirPrecedence(t *testing.T) {
	t.Setenv("HOME", "/home/user")
	for _, tt := range []struct{ holdfast, xdg, want string }{
		{"/own", "/xdg", "/own"},
		{"", "/xdg", "/xdg/holdfast"},
		{"", "", "/home/user/.cache/holdfast"},
	} {
		t.Setenv("HOLDFAST_CACHE", tt.holdfast)
		t.Setenv("XDG_CACHE_HOME", tt.xdg)
		if got := cacheDir(); got != tt.want {
			t.Errorf("HOLDFAST_CACHE=%q XDG_CACHE_HOME=%q: got %q, want %q", tt.holdfast, tt.xdg, got, tt.want)
		}
	}
}
