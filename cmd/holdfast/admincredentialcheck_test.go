package main

import (
	"context"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/api/admin"
	"holdfast/cluster/operations"
	"holdfast/identity/sigv4"
	"holdfast/internal/sim"
)

// TestCheckNodeCredentialsReportsMismatch covers an operator who copied the cluster secret to all
// nodes but forgot to copy the root credentials.
func TestCheckNodeCredentialsReportsMismatch(t *testing.T) {
	f := &fakeCluster{}
	same := startFakeAdminServer(t, f)
	api, err := admin.New(admin.Config{Operator: f, Credentials: func(_ context.Context, key string) (sigv4.Credentials, bool, error) {
		return sigv4.Credentials{AccessKey: key, SecretKey: "its-own-password"}, true, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	// Use a fake clock, so that the one-second timeout cannot expire on a busy machine.
	synctest.Test(t, func(t *testing.T) {
		host := sim.NewNetwork(rand.New(rand.NewPCG(1, 1))).Host("127.0.0.1")
		node := func(name, address string, h http.Handler) operations.NodeStatus {
			l, err := host.Listen(address)
			if err != nil {
				t.Fatal(err)
			}
			s := &httptest.Server{Listener: l, Config: &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}}
			s.StartTLS()
			t.Cleanup(s.Close)
			return operations.NodeStatus{Name: name, Alive: true, S3: address}
		}
		node1, node2 := node("node1", "127.0.0.1:9001", same.Config.Handler), node("node2", "127.0.0.1:9002", api)
		flags := &adminCLI{endpoints: []string{same.URL}, region: "us-east-1", ca: os.Getenv("HOLDFAST_CA")}
		c, err := flags.connect()
		if err != nil {
			t.Fatal(err)
		}
		defer c.close()
		c.http.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
		away := operations.NodeStatus{Name: "away", Alive: true, S3: "127.0.0.1:1"}
		if text := c.checkNodeCredentials(t.Context(), []operations.NodeStatus{node1, away}); text != "" {
			t.Error(text)
		}
		text := c.checkNodeCredentials(t.Context(), []operations.NodeStatus{node1, node2, away})
		if !strings.Contains(text, " on node2: ") {
			t.Errorf("%q", text)
		}
		if f.statusCalls != 0 {
			t.Errorf("the credential check caused %d status calls, want 0", f.statusCalls)
		}
	})
}
