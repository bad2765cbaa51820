package cmdline

import (
	"testing"
	"time"
)

func TestParseTimeArg(t *testing.T) {
	zone := time.FixedZone("CET", 3600)
	now := time.Date(2026, 12, 24, 18, 30, 0, 0, zone)
	for text, want := range map[string]string{
		"2d": "2026-12-22T18:30:00+01:00", "3h": "2026-12-24T15:30:00+01:00", "90m ago": "2026-12-24T17:00:00+01:00", "now": "2026-12-24T18:30:00+01:00",
		"Yesterday": "2026-12-23T00:00:00+01:00", "today": "2026-12-24T00:00:00+01:00", "2026-12-01": "2026-12-01T00:00:00+01:00",
		" 2026-12-01  08:15 ": "2026-12-01T08:15:00+01:00", "2026-12-01T08:15:00Z": "2026-12-01T08:15:00Z", "2026-12-01t08:15:00z": "2026-12-01T08:15:00Z",
		"1.12.2026 08:15": "2026-12-01T08:15:00+01:00", "2026-12-01T08:15:00+02:00": "2026-12-01T08:15:00+02:00", "2026-12-01 08:15:10": "2026-12-01T08:15:10+01:00",
	} {
		got, err := ParseTimeArg(text, now)
		if err != nil || got.Format(time.RFC3339) != want {
			t.Errorf("%q: got %s, %v; want %s", text, got.Format(time.RFC3339), err, want)
		}
	}
	for _, text := range []string{"", "12/01/2026", "soon", "-2d", "2026-13-01"} {
		if got, err := ParseTimeArg(text, now); err == nil {
			t.Errorf("invalid time %q was parsed as %s", text, got)
		}
	}
}
