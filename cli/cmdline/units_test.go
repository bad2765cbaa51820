package cmdline

import (
	"testing"
	"time"

	"holdfast/cli/display"
)

func TestFormatAndParseUnits(t *testing.T) {
	for n, want := range map[int64]string{0: "0 B", 1023: "1023 B", 1024: "1.00 KiB", 10 << 20: "10.0 MiB", 1023 << 20: "1.00 GiB", 150 << 30: "150 GiB", 1 << 60: "1.00 EiB"} {
		if got := display.Bytes(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
	for d, want := range map[time.Duration]string{0: "0 s", -time.Second: "0 s", 59*time.Second + 600*time.Millisecond: "1 min", 200 * time.Second: "3 min 20 s", 2 * time.Hour: "2 h", 47*time.Hour + 59*time.Minute: "47 h 59 min", 76 * time.Hour: "3 d 4 h"} {
		if got := display.Duration(d); got != want {
			t.Errorf("%s: %s, want %s", d, got, want)
		}
	}
	for n, want := range map[int64]string{0: "0", 999: "999", 1000: "1,000", 1234567: "1,234,567", -1000: "-1,000", -100: "-100"} {
		if got := display.Count(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
	for text, want := range map[string]int64{"default": 0, "Default": 0, "64MiB": 64 << 20, "1GiB/s": 1 << 30, "64 MB/s": 64e6} {
		if n, err := ParseRate(text); err != nil || n != want {
			t.Errorf("%s: %d, %v", text, n, err)
		}
	}
	for _, text := range []string{"0", "fast", "-1", "64Mbit/s"} {
		if n, err := ParseRate(text); err == nil {
			t.Errorf("%s: %d", text, n)
		}
	}
}
