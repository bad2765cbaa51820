package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast/server"
)

// runHealth runs "holdfast health" and returns its exit status and standard error.
func runHealth(t *testing.T, args ...string) (code int, stderr string) {
	t.Helper()
	var errs strings.Builder
	code = run(t.Context(), append([]string{"health"}, args...), io.Discard, &errs)
	return code, errs.String()
}

// fakeHealthHandler serves the health endpoints. It reports that the server is not ready if reasons
// is non-empty.
func fakeHealthHandler(reasons []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		readiness := server.Readiness{Ready: len(reasons) == 0, Reasons: reasons}
		if r.URL.Path == server.OperationsPrefix+"ready" && !readiness.Ready {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_ = json.NewEncoder(w).Encode(readiness)
	})
}

func TestHealthExitStatus(t *testing.T) {
	for _, c := range []struct {
		reasons []string
		what    string
		code    int
		errs    string
	}{
		{nil, "live", 0, ""},
		{nil, "ready", 0, ""},
		{[]string{"group 3 has no leader"}, "live", 0, ""},
		{[]string{"group 3 has no leader"}, "ready", 1, "not ready: group 3 has no leader"},
	} {
		srv := httptest.NewServer(fakeHealthHandler(c.reasons))
		address := strings.TrimPrefix(srv.URL, "http://")
		for _, args := range [][]string{{c.what, "--address", address}, {c.what}} {
			t.Setenv("HOLDFAST_ADDRESS", address)
			if code, errs := runHealth(t, args...); code != c.code || !strings.Contains(errs, c.errs) {
				t.Errorf("%v, reasons %v: %d %q, want %d %q", args, c.reasons, code, errs, c.code, c.errs)
			}
		}
		srv.Close()
		if code, errs := runHealth(t, c.what); code != 1 || !strings.Contains(errs, "the server is not responding") {
			t.Errorf("no server: %d %q", code, errs)
		}
	}
	if code, errs := runHealth(t, "well"); code != 1 || !strings.Contains(errs, `"well"`) {
		t.Errorf("unknown probe: %d %q", code, errs)
	}
}
