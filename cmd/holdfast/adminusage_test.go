package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"holdfast/internal/secret"
)

func TestUsageReportsGrowthRate(t *testing.T) {
	now := time.Now().UTC()
	answers := map[string]string{
		"accounts":   `{"accounts": []}`,
		"usage":      `{"buckets": [{"name": "new", "bytes": 1024}, {"name": "old", "bytes": 21504}, {"name": "small", "bytes": 0}]}`,
		"usage/days": fmt.Sprintf(`{"days": [{"at": %q, "bytes": 2048, "usable_bytes": 204800, "usable_free_bytes": 202752, "buckets": {"old": 1024, "small": 1024}}]}`, now.Add(-10*24*time.Hour).Format(time.RFC3339)),
		"status":     `{"capacity": {"usable_bytes": 204800, "usable_free_bytes": 182272}}`,
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, ok := answers[strings.TrimPrefix(r.URL.Path, "/-/admin/v1/")]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, text)
	}))
	t.Cleanup(srv.Close)
	t.Setenv("HOLDFAST_ENDPOINT", srv.URL)
	t.Setenv(secret.EnvUser, "tester")
	t.Setenv(secret.EnvPassword, "tester-password")
	full := now.Add(89 * 24 * time.Hour).Local().Format(time.DateOnly) // at 2 KiB per day
	_, out, errs := runAdmin(t, "usage")
	for _, want := range []string{"+20.0 KiB", "+1.00 KiB", "-1.00 KiB", ": +20.0 KiB, +2.00 KiB per day. At this rate, the cluster will be full around " + full} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s%s", want, out, errs)
		}
	}
	if _, out, _ := runAdmin(t, "usage", "--json"); !strings.Contains(out, `"grown_bytes":-1024`) || !strings.Contains(out, `"bytes_per_day":20`) {
		t.Error(out)
	}
	delete(answers, "usage/days") // simulate an older server
	if code, out, errs := runAdmin(t, "usage"); code != 0 || strings.Contains(out, "per day") {
		t.Errorf("%d %s%s", code, out, errs)
	}
}
