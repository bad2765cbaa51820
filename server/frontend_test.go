package server

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/api/admin"
)

// On a bucket's host name, a path that starts with /-/ is an object key and not an operational
// endpoint.
func TestVirtualHostedPathsAreObjectKeys(t *testing.T) {
	f := &frontend{operations: newTestOpsHandler(), domains: []string{"s3.example.org"}}
	answer := func(status int) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
	}
	f.start(answer(201), answer(202), answer(203))
	for url, want := range map[string]int{
		"https://photos.s3.example.org/-/live": 201, "https://Photos.S3.example.org./-/live": 201, "https://photos.s3.example.org:9000/-/admin/v1/status": 201,
		"https://s3.example.org/-/live": 200, "https://10.0.0.1/-/admin/v1/status": 202, "https://s3.example.org/photos/-/live": 201,
	} {
		w := httptest.NewRecorder()
		f.ServeHTTP(w, httptest.NewRequest("GET", url, nil))
		if w.Code != want {
			t.Errorf("%s: %d, want %d", url, w.Code, want)
		}
	}
}

// net/url drops a query parameter that contains a semicolon, which would make S3 reject the
// request.
func TestSemicolonInQueryIsPreserved(t *testing.T) {
	f, got := &frontend{operations: newTestOpsHandler()}, ""
	read := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.URL.Query().Get("X-Amz-SignedHeaders") })
	f.start(read, read, read)
	f.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("PUT", "https://10.0.0.1/b/k?X-Amz-SignedHeaders=content-type;host", nil))
	if got != "content-type;host" {
		t.Errorf("the argument is %q", got)
	}
}

func TestMinIOHealthChecks(t *testing.T) {
	f := &frontend{operations: newTestOpsHandler("group 3 has no leader"), domains: []string{"s3.example.org"}}
	objects := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(201) })
	for _, running := range []bool{false, true} {
		s3 := 503
		if running {
			f.start(objects, objects, objects)
			s3 = 201
		}
		for _, c := range []struct {
			method, url, authorization string
			want                       int
		}{
			{"GET", "https://h/minio/health/live", "", 200}, {"HEAD", "https://h/minio/health/live", "", 200},
			{"GET", "https://h/minio/health/ready", "", 503}, {"GET", "https://h/minio/health/cluster", "", 503},
			{"GET", "https://h/minio/health/cluster/read?maintenance=true", "", 503},
			// These requests refer to objects in a bucket named "minio".
			{"GET", "https://h/minio/health/live", "AWS4-HMAC-SHA256 Credential=a", s3}, {"GET", "https://h/minio/health/live?X-Amz-Signature=0", "", s3},
			{"PUT", "https://h/minio/health/live", "", s3}, {"GET", "https://h/minio/health/other", "", s3},
			{"GET", "https://photos.s3.example.org/minio/health/live", "", s3},
		} {
			r := httptest.NewRequest(c.method, c.url, nil)
			if c.authorization != "" {
				r.Header.Set("Authorization", c.authorization)
			}
			w := httptest.NewRecorder()
			f.ServeHTTP(w, r)
			if w.Code != c.want {
				t.Errorf("running %v, %s %s: %d, want %d", running, c.method, c.url, w.Code, c.want)
			}
		}
	}
	f.operations = newTestOpsHandler()
	w := httptest.NewRecorder()
	if f.ServeHTTP(w, httptest.NewRequest("GET", "/minio/health/cluster", nil)); w.Code != 200 {
		t.Errorf("ready: %d", w.Code)
	}
}

func TestMinIOClusterProbesReportQuorum(t *testing.T) {
	f := &frontend{operations: newTestOpsHandler()}
	for _, c := range []struct {
		failing string // the checks that fail
		want    [4]int
	}{
		{"", [4]int{200, 200, 200, 200}},
		{"true true", [4]int{200, 200, 412, 200}},
		{"true false, true true, false true", [4]int{503, 200, 412, 412}},
	} {
		f.operations.checkQuorum = func(_ context.Context, writes, maintenance bool) ([]string, bool) {
			if strings.Contains(c.failing, fmt.Sprint(writes, maintenance)) {
				return []string{"no quorum"}, true
			}
			return nil, true
		}
		for i, suffix := range []string{"", "/read", "?maintenance=true", "/read?maintenance=true"} {
			w := httptest.NewRecorder()
			if f.ServeHTTP(w, httptest.NewRequest("GET", "/minio/health/cluster"+suffix, nil)); w.Code != c.want[i] {
				t.Errorf("failing %q: cluster%s returns %d", c.failing, suffix, w.Code)
			}
		}
	}
}

// A browser that opens the server's root URL is redirected to the console if it is enabled. S3
// clients are not affected.
func TestBrowserIsRedirectedToConsole(t *testing.T) {
	page := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(204) })
	objects := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(201) })
	for _, on := range []bool{false, true} {
		f := &frontend{operations: newTestOpsHandler(), domains: []string{"s3.example.org"}}
		f.start(objects, objects, objects)
		console, sent := 404, 201
		if on {
			f.operations.console = page
			console, sent = 204, 302
		}
		for _, c := range []struct {
			url, accept string
			want        int
		}{
			{"https://h/-/console/", "text/html", console}, {"https://h/-/console/main.js", "*/*", console}, {"https://h/", "text/html,*/*", sent},
			{"https://h/", "*/*", 201}, {"https://h/?X-Amz-Signature=0", "text/html", 201}, {"https://photos.s3.example.org/", "text/html", 201},
			{"https://photos.s3.example.org/-/console/", "text/html", 201},
		} {
			r := httptest.NewRequest("GET", c.url, nil)
			r.Header.Set("Accept", c.accept)
			w := httptest.NewRecorder()
			f.ServeHTTP(w, r)
			if w.Code != c.want {
				t.Errorf("on %v, %s for %s: %d, want %d", on, c.url, c.accept, w.Code, c.want)
			}
		}
	}
}

func TestStoppingServerClosesConnectionsAfterResponses(t *testing.T) {
	f := &frontend{operations: newTestOpsHandler()}
	for _, want := range []string{"", "close"} {
		w := httptest.NewRecorder()
		f.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/bucket/key", nil))
		if got := w.Header().Get("Connection"); got != want {
			t.Errorf("got Connection %q, want %q", got, want)
		}
		f.operations.stopping.Store(true)
	}
}

func TestStartingServerHoldsRequestsBriefly(t *testing.T) {
	for startsAfter, want := range map[time.Duration]int{time.Second: http.StatusOK, 2 * maxStartHold: http.StatusServiceUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			f := &frontend{operations: &opsHandler{}, holdUntil: time.Now().Add(maxStartHold)}
			defer time.AfterFunc(startsAfter, func() { f.start(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil, nil) }).Stop()
			w := httptest.NewRecorder()
			if f.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/bucket", http.NoBody)); w.Code != want {
				t.Errorf("the engine starts after %s: status %d, want %d", startsAfter, w.Code, want)
			}
		})
	}
}

func TestHTTPSOnlyAllowsOnlyProbesOverHTTP(t *testing.T) {
	f := &frontend{operations: &opsHandler{}, httpsOnly: true}
	api := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	f.start(api, api, api)
	for url, want := range map[string]int{
		"https://s/bucket": 200, "http://s/-/live": 200, "http://s/minio/health/live": 200, "http://s/bucket": 400, "http://s" + admin.Prefix + "status": 400,
	} {
		w := httptest.NewRecorder()
		if f.ServeHTTP(w, httptest.NewRequest(http.MethodGet, url, http.NoBody)); w.Code != want {
			t.Errorf("%s: status %d, want %d", url, w.Code, want)
		}
	}
}
