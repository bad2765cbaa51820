package main

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// TestMain runs the program instead of the tests if it is called through a link named holdfast.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "holdfast" {
		main()
	}
	slowtest.Main(m)
}

// adminFlagsByTest maps the name of a parallel test to the flags that connect admin commands to its
// server. Other tests use environment variables instead, because some commands have their own flags
// with the same names.
var adminFlagsByTest sync.Map

// useServerInParallelTest points the test's admin commands at r. It does not set environment
// variables, so it is safe in parallel tests.
func useServerInParallelTest(t *testing.T, r *servertest.Server) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "root.env")
	if err := os.WriteFile(file, []byte(secret.EnvUser+"=tester\n"+secret.EnvPassword+"=tester-password\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	adminFlagsByTest.Store(t.Name(), []string{"--endpoint=https://" + r.Address, "--ca=" + r.CA, "--credentials-file=" + file})
	t.Cleanup(func() { adminFlagsByTest.Delete(t.Name()) })
}
