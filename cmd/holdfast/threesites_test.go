//go:build integration

package main

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/wait"
)

// testSite is one of three servers that replicate to each other and import from each other.
type testSite struct {
	*servertest.Server
	t     *testing.T
	name  string
	links map[*testSite]*siteLink // to the other sites
}

// startThreeSites starts three sites. Each has the bucket "vault", and the other two as replication
// targets.
func startThreeSites(t *testing.T) (sites []*testSite) {
	t.Setenv("AWS_ENDPOINT_URL_S3", "")
	t.Setenv("AWS_ACCESS_KEY_ID", servertest.Root.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", servertest.Root.SecretKey)
	for _, name := range []string{"a", "b", "c"} {
		s := &testSite{Server: servertest.New(t, 1, erasure.Scheme{}).Start(t), t: t, name: name, links: map[*testSite]*siteLink{}}
		s.mustSend("PUT", "/vault", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
		sites = append(sites, s)
	}
	for _, from := range sites {
		for _, to := range sites {
			if to != from {
				from.links[to] = newSiteLink(t, to.Address)
				credentials := to.mustRun("admin replication source add " + from.name + " --buckets vault --lift-locks")
				from.mustRun("admin replication target add " + to.name + " --replicate-sse-c --url " + from.links[to].url +
					" --target-ca " + to.CA + " --target-credentials " + writePrivateFile(t, credentials))
			}
		}
	}
	return sites
}

func writePrivateFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// run runs a holdfast command against s. It sets the environment, so calls must not overlap.
func (s *testSite) run(command string) (status int, stdout, stderr string) {
	setAdminEnv(s.t, s.Server)
	s.t.Setenv("AWS_ENDPOINT_URL", "https://"+s.Address)
	s.t.Setenv("AWS_CA_BUNDLE", s.CA)
	ctx, cancel := context.WithTimeout(s.t.Context(), servertest.Timeout)
	defer cancel()
	var out, errs bytes.Buffer
	status = run(ctx, strings.Fields(command), &out, &errs)
	return status, out.String(), errs.String()
}

func (s *testSite) mustRun(command string) string {
	s.t.Helper()
	status, out, errs := s.run(command)
	if status != 0 {
		s.t.Fatalf("site %s: %s: exit status %d: %s%s", s.name, command, status, out, errs)
	}
	return out
}

func (s *testSite) mustSend(method, target, body string, headers ...string) {
	s.t.Helper()
	if status, text := s.SendRequest(s.t, servertest.Root, "s3", method, target, body, headers...); status >= 300 {
		s.t.Fatalf("site %s: %s %s: %s", s.name, method, target, text)
	}
}

// siteLink forwards TCP connections to a site. It can be cut, or stall in the middle of a request.
type siteLink struct {
	url    string
	cut    atomic.Bool
	budget atomic.Int64 // bytes to forward in the direction of the site before the link stalls
}

func newSiteLink(t *testing.T, address string) *siteLink {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &siteLink{url: "https://" + listener.Addr().String()}
	l.heal()
	var running sync.WaitGroup
	t.Cleanup(func() { listener.Close(); running.Wait() })
	running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", address)
			if err != nil {
				near.Close()
				continue
			}
			closeBoth := func() { near.Close(); far.Close() }
			context.AfterFunc(t.Context(), closeBoth)
			running.Go(func() { l.forward(t.Context(), far, near, &l.budget); closeBoth() })
			running.Go(func() { l.forward(t.Context(), near, far, nil); closeBoth() })
		}
	})
	return l
}

func (l *siteLink) heal() {
	l.cut.Store(false)
	l.budget.Store(math.MaxInt64)
}

// forward copies from src to dst until the link is cut. It waits while the budget is exhausted.
func (l *siteLink) forward(ctx context.Context, dst io.Writer, src io.Reader, budget *atomic.Int64) {
	buf := make([]byte, 16<<10)
	for {
		n, err := src.Read(buf)
		if budget != nil {
			for budget.Add(-int64(n)); budget.Load() < 0 && !l.cut.Load() && err == nil; {
				err = wait.Sleep(ctx, 10*time.Millisecond)
			}
		}
		if l.cut.Load() {
			return
		}
		if _, writeErr := dst.Write(buf[:n]); cmp.Or(err, writeErr) != nil {
			return
		}
	}
}
