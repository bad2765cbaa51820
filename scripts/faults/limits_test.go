package main

import (
	"testing"
	"time"

	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/report"
)

func TestSlownessFailsOnlyWithEnforcedLimits(t *testing.T) {
	phase := func(rep load.Report) func() bool {
		return func() bool {
			var r scenarioResult
			r.checkPhase("struck", rep, 3*time.Second)
			return len(r.failures) > 0
		}
	}
	writes := func(n int64) func() bool {
		return func() bool {
			page := report.New("test", 1, 2)
			page.SetStats(report.Stats{Writes: n, WriteTime: time.Minute})
			return page.Close("", nil) != nil
		}
	}
	for _, c := range []struct {
		name                string
		fails               func() bool
		byDefault, enforced bool
	}{
		{"short pause", phase(load.Report{Longest: time.Second}), false, false},
		{"long pause", phase(load.Report{Longest: 4 * time.Second}), false, true},
		{"failed operation", phase(load.Report{Failed: []string{"put"}}), true, true},
		{"hung request", phase(load.Report{Hung: []string{"put"}}), true, true},
		{"many writes", writes(1000), false, false},
		{"few writes", writes(1), false, true},
		{"no writes", writes(0), true, true},
	} {
		for value, want := range map[string]bool{"": c.byDefault, "1": c.enforced} {
			t.Setenv(limit.Env, value)
			if got := c.fails(); got != want {
				t.Errorf("%s with %s=%q: failed = %v, want %v", c.name, limit.Env, value, got, want)
			}
		}
	}
}
