package session

import (
	"context"
	"crypto/x509"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/api/admin"
	"holdfast/cluster/operations"
	"holdfast/identity/sigv4"
	"holdfast/internal/secret"
	"holdfast/internal/sim"
)

// TestCheckNodeCredentialsReportsMismatch covers an operator who copied the cluster secret to all
// nodes but forgot to copy the root credentials.
func TestCheckNodeCredentialsReportsMismatch(t *testing.T) {
	f := &statusCounter{}
	serve := func(password string) http.Handler {
		api, err := admin.New(admin.Config{Operator: f, Credentials: func(_ context.Context, key string) (sigv4.Credentials, bool, error) {
			return sigv4.Credentials{AccessKey: key, SecretKey: password}, true, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		return api
	}
	t.Setenv(secret.EnvUser, "operator")
	t.Setenv(secret.EnvPassword, "operator-password")
	// Use a fake clock, so that the one-second timeout cannot expire on a busy machine.
	synctest.Test(t, func(t *testing.T) {
		host := sim.NewNetwork(rand.New(rand.NewPCG(1, 1))).Host("127.0.0.1")
		roots := x509.NewCertPool()
		node := func(name, address string, h http.Handler) operations.NodeStatus {
			l, err := host.Listen(address)
			if err != nil {
				t.Fatal(err)
			}
			s := &httptest.Server{Listener: l, Config: &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}}
			s.StartTLS()
			t.Cleanup(s.Close)
			roots.AddCert(s.Certificate())
			return operations.NodeStatus{Name: name, Alive: true, S3: address}
		}
		node1, node2 := node("node1", "127.0.0.1:9001", serve("operator-password")), node("node2", "127.0.0.1:9002", serve("its-own-password"))
		flags := &CLI{endpoints: []string{node1.S3}, Region: "us-east-1"}
		c, err := flags.connect()
		if err != nil {
			t.Fatal(err)
		}
		defer c.close()
		c.http.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
		c.http.Transport.(*http.Transport).TLSClientConfig.RootCAs = roots
		away := operations.NodeStatus{Name: "away", Alive: true, S3: "127.0.0.1:1"}
		if text := c.CheckNodeCredentials(t.Context(), []operations.NodeStatus{node1, away}); text != "" {
			t.Error(text)
		}
		text := c.CheckNodeCredentials(t.Context(), []operations.NodeStatus{node1, node2, away})
		if !strings.Contains(text, " on node2: ") {
			t.Errorf("%q", text)
		}
		if f.calls.Load() != 0 {
			t.Errorf("the credential check caused %d status calls, want 0", f.calls.Load())
		}
	})
}

// statusCounter is an admin.Operator that counts the requests for the status.
type statusCounter struct {
	admin.Operator
	calls atomic.Int32
}

func (c *statusCounter) Status(context.Context) operations.Status {
	c.calls.Add(1)
	return operations.Status{}
}
