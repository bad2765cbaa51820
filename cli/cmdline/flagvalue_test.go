package cmdline

import (
	"strconv"
	"testing"
)

// FuzzBool checks that ParseBool agrees with strconv.ParseBool on every input that the latter
// accepts, and never returns true with an error.
func FuzzBool(f *testing.F) {
	for _, s := range []string{"yes", "T", "0", "off", " on", "ja"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		v, err := ParseBool(text)
		if want, goErr := strconv.ParseBool(text); goErr == nil && (err != nil || v != want) {
			t.Errorf("parseBool(%q) = %v, %v", text, v, err)
		}
		if err != nil && v {
			t.Errorf("parseBool(%q) returned true with an error", text)
		}
	})
}
