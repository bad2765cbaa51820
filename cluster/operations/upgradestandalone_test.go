package operations

import (
	"testing"
	"time"

	"holdfast/erasure"
)

// TestStandaloneServerRecordsVersion checks that the record survives restarts and changes only with
// the version.
func TestStandaloneServerRecordsVersion(t *testing.T) {
	w, _, _ := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 6)
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, start := range []struct {
		version  string
		replaced time.Time
	}{{"1.0.0", now}, {"1.0.0", now}, {"1.1.0", now.Add(2 * time.Hour)}, {"1.1.0", now.Add(2 * time.Hour)}} {
		o := w.newOperator(func(c *Config) {
			c.Version, c.Now = start.version, func() time.Time { return now }
		})
		if err := o.recordStandaloneVersion(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := o.standaloneUpgradedMs.Load(); got != start.replaced.UnixMilli() {
			t.Errorf("%s at %v: replaced at %v", start.version, now, time.UnixMilli(got).UTC())
		}
		now = now.Add(time.Hour)
	}
}
