package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLogTailOmitsBannerOfDevServer(t *testing.T) {
	dir := t.TempDir()
	binary := filepath.Join(dir, "server")
	if err := os.WriteFile(binary, []byte("#!/bin/sh\necho banner\necho log >&2\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	s := &server{dir: dir, binary: binary, http: &http.Client{Transport: http.NewFileTransport(http.Dir(dir))}}
	if err := s.start(t.Context()); err == nil {
		t.Fatal("a server that exited became ready")
	}
	if got := tail(filepath.Join(dir, "holdfast.log"), 100); strings.TrimSpace(got) != "log" {
		t.Errorf("the log holds %q, want only the standard error", got)
	}
}
