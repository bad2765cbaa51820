package server_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

// One warning covers all drives, and OneDisk suppresses it.
func TestSharedDiskWarningIsLoggedOnce(t *testing.T) {
	t.Parallel()
	for _, meant := range []bool{false, true} {
		f := servertest.New(t, 3, erasure.Scheme{})
		var log bytes.Buffer // read after the server has stopped
		f.Config.Logger, f.Config.OneDisk = slog.New(slog.NewTextHandler(&log, nil)), meant
		if err := f.Start(t).Stop(); err != nil {
			t.Fatal(err)
		}
		lines, want := strings.Count(log.String(), "multiple drives share a file system"), 1
		if meant {
			want = 0
		}
		if lines != want || !meant && !strings.Contains(log.String(), strings.Join(f.Config.Data, ", ")) {
			t.Errorf("OneDisk = %v: %d warnings\n%s", meant, lines, log.String())
		}
	}
}
