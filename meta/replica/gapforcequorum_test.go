package replica_test

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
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
		if err := h.ForceQuorum(t.Context(), 1, drives[0].ID, []id.Drive{drives[2].ID}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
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

func TestRepeatedForceQuorumFlushesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := writeTail(t, 3)
		cfg := testConfig(t, 1, drives[0])
		cfg.Transport = discardTransport{}
		h, err := replica.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, h)
		for call := range 2 {
			before := drives[0].KV.Flushed()
			err := h.ForceQuorum(t.Context(), 1, drives[0].ID, []id.Drive{drives[1].ID, drives[2].ID})
			if after := drives[0].KV.Flushed(); err != nil || after <= before {
				t.Fatalf("call %d: %v; flushed version %d, was %d", call, err, after, before)
			}
			time.Sleep(time.Minute)
			if !h.IsLeader(1) {
				t.Fatalf("call %d: no leader", call)
			}
		}
	})
}
