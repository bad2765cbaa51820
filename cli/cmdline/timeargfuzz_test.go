package cmdline

import (
	"testing"
	"time"

	"holdfast/cli/display"
)

// FuzzParseTimeArg checks that the time that a command echoes means the same instant when it is
// passed to a command in another zone.
func FuzzParseTimeArg(f *testing.F) {
	for _, text := range []string{"2d", "[", "Thu Oct  8 18:05:00 CEST 2026", "2026-10-08T12:05-04:00[America/New_York]", "20261008T160500Z", "@1791475500", "October 8, 2026, 6:05 PM (UTC+02:00)"} {
		f.Add(text)
	}
	now := time.Date(2026, 12, 27, 0, 0, 0, 0, loadZone(f, "Europe/Berlin"))
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ParseTimeArg(text, now)
		if err != nil || got.Year() < 1973 || got.Year() > 9998 { // earlier offsets can include seconds
			return
		}
		echo := display.ZonedTime(got)
		if again, err := ParseTimeArg(echo, now.UTC()); err != nil || again.Unix() != got.Unix() {
			t.Errorf("%q is echoed as %q, which is parsed as %s, %v", text, echo, again, err)
		}
	})
}
