//go:build integration

package main

import (
	"strings"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

func TestBackupSucceedsOnlyIfProgramAndHoldDo(t *testing.T) {
	slowtest.Integration(t)
	server := servertest.New(t, 1, erasure.Scheme{})
	server.Config.Address = server.Listen(t)
	running := server.Start(t)
	useServerInParallelTest(t, running)
	want := func(status int, text string, args ...string) string {
		t.Helper()
		got, out, errs := runAdmin(t, args...)
		if got != status || !strings.Contains(out+errs, text) {
			t.Fatalf("%v exited with %d, want %d and %q:\n%s%s", args, got, status, text, out, errs)
		}
		return out
	}
	want(1, "there is no hold", "backup", "end", "nightly")
	want(1, "cannot run", "backup", "run", "--", "./missing")
	want(1, "7 days", "backup", "begin", "nightly", "--expires", "8d")
	want(1, "exit status 2", "backup", "run", "--allow-exit", "1", "--", "sh", "-c", "exit 2")
	if out := want(0, "was kept", "backup", "run", "--allow-exit", "1", "sh", "-c", "echo archive; exit 1"); out != "archive\n" {
		t.Errorf("standard output = %q", out)
	}
	want(1, "expired", "backup", "run", "--expires", "1s", "sleep", "1")
	want(0, server.Config.Data[0], "backup", "begin", "nightly")
	want(1, "another backup", "backup", "run", "true")
	want(0, "restores the state of", "status")
	want(1, "there is no hold weekly", "backup", "end", "weekly")
	if status, _, _ := runAdmin(t, "backup", "end"); status == 0 {
		t.Error("a hold was confirmed without its name")
	}
	want(0, "was kept", "backup", "end", "nightly")
	want(1, "nothing to end", "backup", "end", "nightly")
	want(0, "Hold", "backup", "begin", "nightly")
	if err := running.Stop(); err != nil {
		t.Fatal(err)
	}
	server.Start(t)
	want(1, "restarted", "backup", "end", "nightly")
}
