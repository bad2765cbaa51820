package replica_test

import (
	"fmt"
	"sync"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/raftlog"
	"holdfast/meta/replica"
)

// The summary and a replay must be equivalent, even after log truncation and rewrites.
func TestSummaryMatchesReplay(t *testing.T) {
	slowtest.Integration(t)
	drives := testDrives(4)
	for _, d := range drives {
		d.Disk.SegmentBytes = 20 << 10
	}
	cfg := testConfig(t, 4, drives...)
	cfg.Bootstrap, cfg.LogBytes, cfg.KeepEntries = newBootstrap(3, drives), 50<<10, 30
	var mu sync.Mutex
	summaries := map[id.Drive][]byte{}
	for i := range cfg.Drives {
		d := &cfg.Drives[i]
		keep := d.SaveSummary
		d.SaveSummary = func(s []byte) {
			mu.Lock()
			summaries[d.ID] = s
			mu.Unlock()
			keep(s)
		}
	}
	var h *replica.Host
	for round := range 5 {
		h = mustOpen(t, cfg)
		for n := range 60 * round {
			mustPut(t, h, uint32(n%4+1), fmt.Sprint(n), fmt.Sprintf("%d-%0500d", round, n))
		}
		mustClose(t, h)
		for _, d := range drives {
			if summaries[d.ID] == nil {
				t.Fatalf("round %d: no summary of %s", round, d.ID)
			}
			if err := replica.CheckSummary(summaries[d.ID], d.Disk.Replay); err != nil {
				t.Errorf("round %d: %v", round, err)
			}
			for cut := range summaries[d.ID] {
				if replica.CheckSummary(summaries[d.ID][:cut], func(raftlog.Replay) error { return nil }) == nil {
					t.Fatalf("a summary of %d bytes was accepted although %d bytes are missing", cut, len(summaries[d.ID])-cut)
				}
			}
		}
		clear(summaries)
	}
}
