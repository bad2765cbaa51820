package server

import (
	"bytes"
	"log/slog"
	"strings"
	"syscall"
	"testing"
)

func TestClientsLeaveTheDrivesHalfOfTheFilesThatMayBeOpen(t *testing.T) {
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	few := before
	few.Cur = 1000
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &few); err != nil {
		t.Skip(err)
	}
	var told bytes.Buffer
	got := clientConns(slog.New(slog.NewTextHandler(&told, nil)))
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	if got != 500 || !strings.Contains(told.String(), "files=1000") {
		t.Errorf("got %d connections for a limit of 1000 files, want 500; log: %s", got, told.String())
	}
}
