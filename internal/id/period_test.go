package id

import (
	"bytes"
	"crypto/rand"
	"slices"
	"testing"
	"time"
)

func TestDataPeriodSelectsIDsAcrossWraparound(t *testing.T) {
	const wrap = 100 * dataTickMs << 32
	for _, p := range []DataPeriod{{wrap - 40, wrap - 8}, {wrap - 8, wrap + 8}, {wrap, wrap + 8}, {0, wrap}, {8, wrap}} {
		for ms := int64(wrap - 60); ms < wrap+60; ms += dataTickMs {
			d, err := NewData(3, time.UnixMilli(ms), rand.Reader)
			want := ms >= p.FromMs && ms <= p.ToMs || p.FromMs <= 8
			inRange := slices.ContainsFunc(p.Ranges(3), func(r DataRange) bool {
				return bytes.Compare(d[:], r.After[:]) > 0 && bytes.Compare(d[:], r.Last[:]) <= 0
			})
			if err != nil || p.Contains(d) != want || inRange != want {
				t.Errorf("%v at %d: contained %t, in a range %t, want %t (%v)", p, ms, p.Contains(d), inRange, want, err)
			}
		}
	}
}
