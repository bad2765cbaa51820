package server

import (
	"bytes"
	"log/slog"
	"strings"
	"syscall"
	"testing"
)

func TestClientConnsLimitedToHalfOfFileLimit(t *testing.T) {
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	few := before
	few.Cur = 1000
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &few); err != nil {
		t.Skip(err)
	}
	var logged bytes.Buffer
	got := maxClientConns(slog.New(slog.NewTextHandler(&logged, nil)))
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	if got != 500 || !strings.Contains(logged.String(), "files=1000") {
		t.Errorf("got %d connections for a limit of 1000 files, want 500; log: %s", got, logged.String())
	}
}
