package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLogOmitsDevServerBanner(t *testing.T) {
	dir := t.TempDir()
	binary := filepath.Join(dir, "server")
	if err := os.WriteFile(binary, []byte("#!/bin/sh\necho banner\necho log >&2\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	s := &server{dir: dir, binary: binary, http: &http.Client{Transport: http.NewFileTransport(http.Dir(dir))}}
	if err := s.start(t.Context()); err == nil {
		t.Fatal("start succeeded although the server exited")
	}
	if got := tailFile(filepath.Join(dir, "holdfast.log"), 100); strings.TrimSpace(got) != "log" {
		t.Errorf("log = %q, want only standard error", got)
	}
}
