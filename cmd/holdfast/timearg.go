package main

import (
	"fmt"
	"strings"
	"time"

	"holdfast/internal/quantity"
)

// timeArgLayouts lists the accepted formats for absolute times. A time without a zone is local
// time.
var timeArgLayouts = []string{
	time.RFC3339Nano, "2006-01-02T15:04:05.999999999", "2006-01-02T15:04", "2006-01-02 15:04:05.999999999", "2006-01-02 15:04:05 -0700", "2006-01-02 15:04:05 MST", "2006-01-02 15:04", time.DateOnly,
	"2.1.2006 15:04:05", "2.1.2006 15:04", "2.1.2006",
}

// parseTimeArg parses an absolute or relative time from the command line, such as "2026-12-24",
// "2026-12-24 18:00", an RFC 3339 timestamp, "yesterday", or "2d" for two days ago.
func parseTimeArg(text string, now time.Time) (time.Time, error) {
	text = strings.Join(strings.Fields(text), " ")
	switch strings.ToLower(text) {
	case "now":
		return now, nil
	case "today", "yesterday":
		y, m, d := now.Date()
		if strings.EqualFold(text, "yesterday") {
			d--
		}
		return time.Date(y, m, d, 0, 0, 0, 0, now.Location()), nil
	}
	ago := strings.TrimSuffix(text, " ago")
	if d, err := quantity.ParseDuration(ago); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	for _, layout := range timeArgLayouts {
		if t, err := time.ParseInLocation(layout, strings.ToUpper(text), now.Location()); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("invalid time %q: use a format such as 2026-12-24, 2026-12-24 18:00, 2026-12-24T18:00:00Z, yesterday, or 2d (two days ago)", text)
}
