package quantity

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestParseBytes(t *testing.T) {
	for text, want := range map[string]int64{
		"500GB": 500e9, "500 GB": 500e9, "500gb": 500e9, "500G": 500e9, "500\u00a0GB": 500e9, "0.5TB": 5e11, "1.5TiB": 3 << 39, "1PiB": 1 << 50, "1.00 EiB": 1 << 60,
		" 64 mib ": 64 << 20, "512Mi": 512 << 20, "10k": 10_000, "12 bytes": 12, "0.1KiB": 102, "010": 10, "+5KiB": 5120, "4194304TiB": 1 << 62,
	} {
		if n, err := ParseBytes(text); err != nil || n != want {
			t.Errorf("Bytes(%q) = %d, %v; want %d", text, n, err, want)
		}
	}
	for text, want := range map[string]string{
		"GB": "not a valid size", "1,5GB": "not a valid size", "1 000": "not a valid size", "1.2.3GB": "not a valid size", "1e9": "not a valid size", "5GB/s": "not a valid size", "--5": "not a valid size",
		"5Gbit": "not a valid size", "5GB 3MB": "not a valid size", "1.5": "add a unit", "4194305TiB": "too large", "9999999999999999999999PB": "too large",
		strings.Repeat("9", 1000): "not a valid size", "٣GB": "not a valid size",
	} {
		if n, err := ParseBytes(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Bytes(%.30q) = %d, %v; want %q", text, n, err, want)
		}
	}
}

func TestParseDuration(t *testing.T) {
	day := 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"1d": day, "7 days": 7 * day, "1w": 7 * day, "90 min": 90 * time.Minute, "1.5h": 90 * time.Minute, "0": 0, "1 Day 12 Hours": 36 * time.Hour,
		"1d12h": 36 * time.Hour, "2H": 2 * time.Hour, "0.5 d": 12 * time.Hour, "250 ms": 250 * time.Millisecond, " 30s ": 30 * time.Second, "-1h": -time.Hour,
	} {
		if d, err := ParseDuration(text); err != nil || d != want {
			t.Errorf("Duration(%q) = %v, %v; want %v", text, d, err, want)
		}
	}
	for text, want := range map[string]string{
		"30": "no unit", "1M": "use m for minutes", "soon": "not a valid duration", "": "not a valid duration", "1d-2h": "not a valid duration", "1 month": "not a valid duration", "1d 5": "no unit",
		"106752d": "too long", "99999999999h": "too long", "-1d": "not a valid duration",
	} {
		if d, err := ParseDuration(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Duration(%q) = %v, %v; want %q", text, d, err, want)
		}
	}
}

func TestUnitsMatchArithmetic(t *testing.T) {
	sizes := map[string]int64{"": 1, "B": 1, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40}
	times := map[string]time.Duration{"ms": time.Millisecond, "s": time.Second, "min": time.Minute, "hours": time.Hour, "d": 24 * time.Hour, "w": 7 * 24 * time.Hour}
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.Int64Range(0, 1e6).Draw(t, "n")
		space := rapid.SampledFrom([]string{"", " ", "\t"}).Draw(t, "space")
		for unit, scale := range sizes {
			if got, err := ParseBytes(fmt.Sprint(n, space, unit)); err != nil || got != n*scale {
				t.Fatalf("%d%s%s: %d, %v", n, space, unit, got, err)
			}
		}
		if n > 10_000 {
			return
		}
		for unit, scale := range times {
			if got, err := ParseDuration(fmt.Sprint(n, space, unit)); err != nil || got != time.Duration(n)*scale {
				t.Fatalf("%d%s%s: %v, %v", n, space, unit, got, err)
			}
		}
	})
}

// parseLegacySize is the size parser of release 0.1.0.
func parseLegacySize(text string) (int64, bool) {
	digits, shift := text, 0
	for unit, s := range map[string]int{"KiB": 10, "MiB": 20, "GiB": 30, "TiB": 40} {
		if rest, ok := strings.CutSuffix(text, unit); ok {
			digits, shift = rest, s
		}
	}
	n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
	return n << shift, err == nil && n >= 0 && n <= (1<<62)>>shift
}

// FuzzBytes checks that sizes accepted by release 0.1.0 keep their value, and that no result is
// negative.
func FuzzBytes(f *testing.F) {
	for _, s := range []string{"512MiB", "500 GB", "+1", "-0", "1.5TiB", "4611686018427387904", "99999999999999999999999", "1..5", "00012KiB"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, err := ParseBytes(text)
		if before, ok := parseLegacySize(text); ok && len(text) < maxDigits && !strings.Contains(text, "-") && (err != nil || n != before) {
			t.Errorf("%q was %d and is %d, %v", text, before, n, err)
		}
		if n < 0 || n > MaxBytes || err != nil && n != 0 {
			t.Errorf("%q is %d, %v", text, n, err)
		}
	})
}

// FuzzDuration checks that ParseDuration agrees with time.ParseDuration on inputs that both accept.
func FuzzDuration(f *testing.F) {
	for _, s := range []string{"168h0m0s", "7 days", "1d12h", "-5m", "1.5w", "9999999w", "µs", "1M", ".5h"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		d, err := ParseDuration(text)
		if want, goErr := time.ParseDuration(text); goErr == nil && (err != nil || d != want) {
			t.Errorf("%q is %v in Go and %v here, %v", text, want, d, err)
		} else if goErr != nil && d < 0 && !strings.Contains(text, "-") {
			t.Errorf("%q is %v", text, d)
		}
	})
}
