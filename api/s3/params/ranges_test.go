package params

import (
	"fmt"
	"testing"
)

func FuzzRange(f *testing.F) {
	for _, s := range []string{"bytes=0-0", "bytes=-5", "bytes=5-", "bytes=9-1", "bytes=--1", "bytes=1-2,3-4", "bytes=99999999999999999999-"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		r := ParseRange(s)
		if r == nil {
			return
		}
		if r.IsSuffix {
			if r.Suffix < 0 || r.First != 0 || r.Last != 0 {
				t.Errorf("%q: %+v", s, r)
			}
			return
		}
		if r.First < 0 || r.Last >= 0 && r.Last < r.First {
			t.Errorf("%q: %+v", s, r)
		}
		if r.Last >= 0 && r.Last < maxPosition { // formatting and parsing must round-trip
			again := ParseRange(fmt.Sprintf("bytes=%d-%d", r.First, r.Last))
			if again == nil || *again != *r {
				t.Errorf("%q: %+v and then %+v", s, r, again)
			}
		}
	})
}
