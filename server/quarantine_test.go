//go:build integration

package server_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

func TestQuarantinedDirectoriesAreReportedAndKept(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{})
	if err := f.Start(t).Stop(); err != nil {
		t.Fatal(err)
	}
	paths := []string{filepath.Join(f.Config.Data[0], "badger.damaged"), filepath.Join(f.Config.Data[0], "raft.damaged")}
	for _, path := range paths {
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	s := f.Start(t)
	var status operations.Status
	servertest.Eventually(t, "status and log report both directories", func() bool {
		_, body := s.SendRequest(t, servertest.Root, "s3", "GET", "/-/admin/v1/status", "")
		return json.Unmarshal([]byte(body), &status) == nil && len(status.Notes) == len(paths) &&
			strings.Contains(f.Log.String(), paths[1])
	})
	for i, path := range paths {
		if !strings.Contains(status.Notes[i], path) || strings.Count(f.Log.String(), path) != 1 {
			t.Errorf("want %s in the note %q and once in the log:\n%s", path, status.Notes[i], f.Log.Tail())
		}
		if _, err := os.Stat(path); err != nil {
			t.Error(err)
		}
	}
}
