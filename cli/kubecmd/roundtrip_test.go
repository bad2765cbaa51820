package kubecmd

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/health"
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
			if strings.HasSuffix(r.Request.URL.Path, "/object") && r.Request.Method == http.MethodGet {
				alterGet(r)
			}
			return nil
		}
		front := httptest.NewTLSServer(proxy)
		ca := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		cmd := NewKubernetesCmd()
		cmd.SetArgs([]string{"test", "--endpoint", front.URL, "--ca", ca})
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		err := cmd.ExecuteContext(t.Context())
		front.Close()
		if !strings.Contains(fmt.Sprint(out.String(), err), want) || (err == nil) != strings.HasPrefix(want, "was written") {
			t.Errorf("%q, %v, want %q", out.String(), err, want)
		}
		if buckets, err := server.ListBuckets(t.Context()); err != nil || len(buckets) > 0 {
			t.Errorf("%s: the buckets %v remain: %v", want, buckets, err)
		}
	}
}

func TestBootstrapProblemsFailTheTest(t *testing.T) {
	var l health.List
	l.Add(health.ClockSkew, health.Subject{Node: "a"}, "", "unrelated")
	if err := bootstrapError(l); err != nil {
		t.Errorf("without bootstrap problems: %v", err)
	}
	for _, node := range []string{"a", "b"} {
		l.Add(health.BootstrapFailed, health.Subject{Node: node}, "", "cannot apply bucket My_Bucket")
	}
	if err := bootstrapError(l); strings.Count(fmt.Sprint(err), "My_Bucket") != 1 {
		t.Errorf("got %v, want the entry once", err)
	}
}
