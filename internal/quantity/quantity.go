// Package quantity parses human-readable sizes and durations, such as 500 GB, 1.5TiB, 7d and 90
// min.
package quantity

import (
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"
	"unicode"
)

// maxDigits is the maximum length of a number, in characters. Valid sizes and durations are far
// shorter.
const maxDigits = 40

// cutQuantity parses a leading number and its unit. For "1.5 days 3h" it returns 1.5, "days" and
// "3h".
func cutQuantity(text string) (n *big.Rat, unit, rest string, ok bool) {
	number := leadingRun(text, func(r rune) bool { return r == '.' || r >= '0' && r <= '9' })
	if number == "" || len(number) > maxDigits {
		return nil, "", "", false
	}
	n, ok = new(big.Rat).SetString(number)
	text = strings.TrimSpace(text[len(number):])
	unit = leadingRun(text, unicode.IsLetter)
	return n, unit, strings.TrimSpace(text[len(unit):]), ok
}

// leadingRun returns the longest prefix of text in which match is true for every rune.
func leadingRun(text string, match func(rune) bool) string {
	return text[:len(text)-len(strings.TrimLeftFunc(text, match))]
}

// MaxBytes is the largest size that ParseBytes accepts. It is low enough to leave headroom in an
// int64 when sizes are added.
const MaxBytes = 1 << 62

// ParseBytes parses a size such as 500GB, 1.5 TiB, 512MiB or a plain number of bytes. As in
// Kubernetes, the suffixes K, M, G and T, with or without a B, are powers of 1000. The suffixes
// KiB, MiB, GiB and TiB are powers of 1024.
func ParseBytes(text string) (int64, error) {
	n, unit, rest, ok := cutQuantity(strings.TrimPrefix(strings.TrimSpace(text), "+"))
	scale := parseSizeUnit(unit)
	switch {
	case !ok || scale == 0 || rest != "":
		return 0, fmt.Errorf("%q is not a valid size; use a number and a unit, for example 512MiB or 500GB", text)
	case scale == 1 && !n.IsInt():
		return 0, fmt.Errorf("%q is not a whole number of bytes; add a unit such as GiB", text)
	}
	bytes := mulFloor(n, scale)
	if !bytes.IsInt64() || bytes.Int64() > MaxBytes {
		return 0, fmt.Errorf("%q is too large; the maximum is 4194304TiB", text)
	}
	return bytes.Int64(), nil
}

func parseSizeUnit(unit string) int64 {
	unit = strings.ToLower(unit)
	switch unit {
	case "", "b", "byte", "bytes":
		return 1
	}
	power := 1 + strings.IndexByte("kmgtpe", unit[0])
	base := int64(0)
	switch unit[1:] {
	case "", "b":
		base = 1000
	case "i", "ib":
		base = 1024
	}
	if power == 0 || base == 0 {
		return 0
	}
	scale := int64(1)
	for range power {
		scale *= base
	}
	return scale
}

// mulFloor returns n times scale, rounded down.
func mulFloor(n *big.Rat, scale int64) *big.Int {
	n = new(big.Rat).Mul(n, new(big.Rat).SetInt64(scale))
	return new(big.Int).Quo(n.Num(), n.Denom())
}

// ParseDuration is like time.ParseDuration, but also accepts days, weeks, spaces and spelled-out
// units, as in 7d, 1w, 90 min and 1 day 12 hours.
func ParseDuration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	total := new(big.Int)
	for rest := text; ; {
		n, unit, remainder, ok := cutQuantity(rest)
		scale := parseTimeUnit(unit)
		switch {
		case ok && unit == "" && remainder == "":
			return 0, fmt.Errorf("%q has no unit; use a value such as 30s, 15m, 12h or 7d", text)
		case ok && unit == "M":
			return 0, fmt.Errorf("%q is ambiguous: use m for minutes, or specify months in days", text)
		case !ok || scale == 0:
			return 0, fmt.Errorf("%q is not a valid duration; use a value such as 30s, 15m, 12h or 7d", text)
		}
		total.Add(total, mulFloor(n, int64(scale)))
		if rest = remainder; rest == "" {
			break
		}
	}
	if !total.IsInt64() {
		return 0, ErrTooLong
	}
	return time.Duration(total.Int64()), nil
}

// ErrTooLong is returned for a duration beyond the range of time.Duration.
var ErrTooLong = errors.New("the duration is too long; the maximum is 106751 days")

func parseTimeUnit(unit string) time.Duration {
	if unit != "M" {
		unit = strings.ToLower(unit)
	}
	switch unit {
	case "ms", "msec", "millisecond", "milliseconds":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return 24 * time.Hour
	case "w", "week", "weeks":
		return 7 * 24 * time.Hour
	}
	return 0
}
