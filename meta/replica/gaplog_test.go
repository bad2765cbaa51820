package replica_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/meta/replica"
)

func TestGapWithoutLeaderWarnsOnceAboutOversizedLog(t *testing.T) {
	for logBytes, want := range map[int64]int{1: 1, 1 << 30: 0} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			cfg := testConfig(t, 1, writeTail(t, 3)[0])
			cfg.Transport, cfg.LogBytes, cfg.Logger = discardTransport{}, logBytes, slog.New(slog.NewTextHandler(&log, nil))
			skipRecord(&cfg.Drives[0], "rejected")
			h, err := replica.Open(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Minute)
			mustClose(t, h)
			if got := strings.Count(log.String(), "cannot truncate the raft log"); got != want {
				t.Errorf("LogBytes %d: got %d warnings, want %d:\n%s", logBytes, got, want, &log)
			}
		})
	}
}
