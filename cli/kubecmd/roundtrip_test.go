package kubecmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
)

func TestRoundTripDetectsFaultsAndCleansUp(t *testing.T) {
	server := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	t.Setenv("HOLDFAST_ROOT_USER", "tester")
	t.Setenv("HOLDFAST_ROOT_PASSWORD", "tester-password")
	for want, alterGet := range map[string]func(*http.Response){
		"was written, read with its key": func(*http.Response) {},
		"the data differs":               func(r *http.Response) { r.Body.Read(make([]byte, 1)); r.Header.Del("Content-Length") },
		"status 200 instead of 403":      func(r *http.Response) { r.StatusCode = http.StatusOK },
	} {
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: server.Address})
		proxy.Transport = server.HTTP.Transport
		proxy.ModifyResponse = func(r *http.Response) error {
			if r.Request.Method == http.MethodGet {
				alterGet(r)
			}
			return nil
		}
		front := httptest.NewTLSServer(proxy)
		var out strings.Builder
		cmd := NewKubernetesCmd()
		cmd.SetArgs([]string{"test", "--endpoint", front.URL})
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		err := cmd.ExecuteContext(t.Context())
		front.Close()
		if !strings.Contains(fmt.Sprint(out.String(), err), want) {
			t.Errorf("%q, %v, want %q", out.String(), err, want)
		}
		if buckets, err := server.ListBuckets(t.Context()); err != nil || len(buckets) > 0 {
			t.Errorf("%s: the buckets %v remain: %v", want, buckets, err)
		}
	}
}
