package s3

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast/api/s3/bucketconfig"
	"holdfast/object"
)

// The cost of a cross-origin request does not grow with the number of rules, and new rules take
// effect immediately.
func TestCORSRulesAreParsedOnce(t *testing.T) {
	b := newTestServer(t)
	put := func(name string, rules int, origin string) {
		rule := func(of string) string {
			return "<CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>" + of + "</AllowedOrigin></CORSRule>"
		}
		doc := "<CORSConfiguration>" + rule(origin)
		for i := range rules - 1 {
			doc += rule(fmt.Sprintf("https://%d.example.org", i))
		}
		b.engine.buckets[name] = object.BucketInfo{Name: name, Owner: rootAccount.Canonical, Created: testTime,
			Documents: map[string][]byte{bucketconfig.SettingCORS: []byte(doc + "</CORSConfiguration>")}}
	}
	allowed := func(name string) string {
		r, w := httptest.NewRequest("GET", "https://127.0.0.1:9000/"+name+"/key", strings.NewReader("")), httptest.NewRecorder()
		r.Header.Set("Origin", "https://page.example.org")
		b.server.ServeHTTP(w, r)
		return w.Header().Get("Access-Control-Allow-Origin")
	}
	put("few", 1, "https://page.example.org")
	put("many", 100, "https://page.example.org")
	if allowed("few") == "" || allowed("many") == "" {
		t.Fatal("the rules were not applied")
	}
	few, many := testing.AllocsPerRun(50, func() { allowed("few") }), testing.AllocsPerRun(50, func() { allowed("many") })
	if many > few+20 {
		t.Errorf("%.0f allocations with one rule, %.0f with 100", few, many)
	}
	put("many", 100, "https://other.example.org")
	if got := allowed("many"); got != "" {
		t.Errorf("old rules still allow %s", got)
	}
}
