package replica_test

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/meta/replica"
)

func TestGapWithoutLeaderSurvivesOversizedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := writeTail(t, 3)
		cfg := testConfig(t, 1, drives[:2]...)
		cfg.Transport, cfg.LogBytes = discardTransport{}, 1
		for i := range cfg.Drives {
			skipRecord(&cfg.Drives[i], "rejected")
		}
		h, err := replica.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, h)
		time.Sleep(2 * time.Minute)
		for _, r := range h.Status(t.Context()).Groups[1].Replicas {
			if !r.HasState() || !r.Gap {
				t.Fatalf("want a usable replica with a gap, got %+v", r)
			}
		}
		if err := h.Restore(t.Context(), forceRequest(drives[0].ID, drives[1].ID)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := h.SetRole(t.Context(), 1, drives[1].ID, replica.Voter); err != nil {
			t.Fatal(err)
		}
		if got := mustGet(t, h, 1, "before"); got != "before" {
			t.Errorf("got %q after the forced quorum", got)
		}
		for _, r := range h.Status(t.Context()).Groups[1].Replicas {
			if !r.HasState() || r.Gap {
				t.Errorf("want a usable replica without a gap, got %+v", r)
			}
		}
	})
}
