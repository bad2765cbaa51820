package audit

import (
	"encoding/json"
	"strconv"
	"testing"
)

// A valid status matches exactly the codes that it spells.
func FuzzParseStatus(f *testing.F) {
	for _, seed := range []string{"403", " 5XX", "4x3", "40x", "xxx", "600", "", "+40", "４０３"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		status, err := ParseStatus(text)
		if err != nil {
			return
		}
		matches, want := 0, 1
		if _, err := strconv.Atoi(status); err != nil {
			want = 100
		}
		for code := range 1000 {
			if code >= 100 && (&Filter{Status: status}).matchesOutcome(&Entry{API: &API{StatusCode: code}}) {
				matches++
			}
		}
		if matches != want {
			t.Errorf("%q matches %d codes, want %d", text, matches, want)
		}
	})
}

func TestResultOfOlderReleaseIsDetected(t *testing.T) {
	found := &SearchResult{Lines: []json.RawMessage{[]byte(`{"requestID":"A","api":{"statusCode":403}}`), []byte(`{"requestID":"B","api":{"statusCode":404}}`)}}
	for f, want := range map[Filter]bool{{}: false, {Status: "4xx"}: false, {Status: "403"}: true, {RequestID: "A"}: true} {
		if got := f.WasIgnoredIn(found); got != want {
			t.Errorf("%+v: got %t", f, got)
		}
	}
}
