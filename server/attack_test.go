package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/listen"
	"holdfast/internal/sim"
)

// newInMemoryHost returns a host on a simulated network for use with synctest, where a busy machine
// cannot cause timeouts.
func newInMemoryHost() *sim.Host {
	return sim.NewNetwork(rand.New(rand.NewPCG(1, 1))).Host("127.0.0.1")
}

// An unauthenticated client can withhold a request body, so every endpoint must time out and close
// the connection.
func TestAttack_A18_StalledBodyClosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // let net/http finish closing connections before the fake clock stops
		reads := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := io.ReadAll(r.Body); err != nil {
				w.WriteHeader(http.StatusBadRequest)
			}
		})
		for _, started := range []bool{false, true} {
			f := &frontend{operations: newTestOpsHandler(), bodyTimeout: 50 * time.Millisecond}
			if started {
				f.start(reads, reads, reads)
			}
			host := newInMemoryHost()
			l, err := host.Listen("127.0.0.1:9000")
			if err != nil {
				t.Fatal(err)
			}
			srv := newHTTPServer(f, slog.New(slog.DiscardHandler))
			serveListeners(srv, l)
			defer srv.Close()
			for _, path := range []string{"/", "/-/live", "/-/nothing", "/-/admin/v1/status"} {
				c, err := host.Dial(t.Context(), l.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: h\r\nContent-Length: 100\r\n"+
					"Authorization: AWS4-HMAC-SHA256 Credential=k/20260101/us-east-1/iam/aws4_request\r\n\r\nshort", path)
				_ = c.SetReadDeadline(time.Now().Add(2 * time.Second))
				if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("POST %s, server started %v: %v", path, started, err)
				}
				c.Close()
			}
		}
	})
}

// StalledRequests lists what a client may send before it stalls: nothing, half a TLS handshake, a
// partial header, a complete request, a request without its body, and the HTTP/2 preface.
var StalledRequests = []string{"", "\x16\x03\x01\x02\x00\x01", "GET /bucket/key HTTP/1.1\r\nHost: h\r\nX-A: ", "GET /-/live HTTP/1.1\r\nHost: h\r\n\r\n",
	"PUT /bucket/key HTTP/1.1\r\nHost: h\r\nContent-Length: 1000000000000\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"}

// The server must close a stalled connection at any stage of a request.
func TestAttack_A18_StalledConnectionsAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // let net/http finish closing connections before the fake clock stops
		host := newInMemoryHost()
		inner, err := host.Listen("127.0.0.1:9000")
		if err != nil {
			t.Fatal(err)
		}
		get, err := temporaryCertificate(&config{Config: Config{Address: "127.0.0.1:0", CertsDir: t.TempDir()}})
		if err != nil {
			t.Fatal(err)
		}
		l, err := listen.New(inner, listen.Config{TLS: &tls.Config{GetCertificate: get}, PeekTimeout: 50 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		srv := newHTTPServer(&frontend{operations: newTestOpsHandler(), bodyTimeout: 50 * time.Millisecond}, slog.New(slog.DiscardHandler))
		for name, limit := range map[string]*time.Duration{"headers": &srv.ReadHeaderTimeout, "idle connections": &srv.IdleTimeout, "answers": &srv.WriteTimeout} {
			if *limit <= 0 || *limit > 2*time.Minute {
				t.Errorf("the timeout for %s is %v", name, *limit)
			}
			*limit = min(*limit, 50*time.Millisecond)
		}
		serveListeners(srv, l)
		defer srv.Close()
		for _, begin := range StalledRequests {
			c, err := host.Dial(t.Context(), inner.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.WriteString(c, begin)
			_ = c.SetReadDeadline(time.Now().Add(5 * time.Second))
			if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the connection stayed open after %q", begin)
			}
			c.Close()
		}
		raw, err := host.Dial(t.Context(), inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		c := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}}) //nolint:gosec // a test's certificate
		defer c.Close()
		if err := c.Handshake(); err != nil {
			t.Fatal(err)
		}
		// without HTTP/2, rapid reset attacks are impossible
		if p := c.ConnectionState().NegotiatedProtocol; p != "http/1.1" {
			t.Errorf("the protocol is %q", p)
		}
	})
}
