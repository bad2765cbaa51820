package cors

import (
	"strings"
	"testing"
)

func TestOriginsMatchWildcards(t *testing.T) {
	o, err := ParseOrigins([]string{"https://App.example.org/", "http://localhost:30??", "*.test", "https://*.*.example.net", "http://[::1]:80"})
	if err != nil {
		t.Fatal(err)
	}
	for origin, want := range map[string]bool{
		"https://app.example.org": true, "http://localhost:3001": true, "https://a.test": true, "https://a.b.example.net": true, "http://[::1]:80": true,
		"https://app.example.org.other.net": false, "https://appxexample.org": false, "http://app.example.org": false,
		"http://localhost:300": false, "https://a.example.net": false, "null": false, "https://a b.test": false,
	} {
		if got := o.Rules(origin, true).ResponseHeaders(origin, "PUT") != nil; got != want {
			t.Errorf("%s: allowed is %t, want %t", origin, got, want)
		}
	}
}

func TestParseOriginsRejectsInvalidEntries(t *testing.T) {
	for _, entry := range []string{"", "/", "example.org", "localhost:3000", "https://", "://host", "https://host/app", "https://a b", `"*"`, "https://u@host"} {
		if _, err := ParseOrigins([]string{"*", entry}); err == nil || !strings.Contains(err.Error(), "SCHEME://HOST") {
			t.Errorf("%q: got %v", entry, err)
		}
	}
}
