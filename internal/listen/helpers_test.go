package listen_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"math/big"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"holdfast/internal/listen"
	"holdfast/internal/sim"
)

// selfSigned returns a certificate for 127.0.0.1 and a pool that trusts it.
func selfSigned(t testing.TB) (tls.Certificate, *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(leaf)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, roots
}

// recordingConn records the size of each write, and can inject write errors.
type recordingConn struct {
	net.Conn
	mu     sync.Mutex
	writes []int
	fail   error
}

func (c *recordingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	c.writes = append(c.writes, len(b))
	err := c.fail
	c.mu.Unlock()
	if err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

func (c *recordingConn) CloseWrite() error { return c.Conn.(*net.TCPConn).CloseWrite() }

// takeWrites returns the sizes of the writes since the last call.
func (c *recordingConn) takeWrites() []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.writes
	c.writes = nil
	return w
}

func (c *recordingConn) failWith(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fail = err
}

// recordingListener wraps each connection in a recordingConn. Accept first returns any errors
// queued in errs.
type recordingListener struct {
	net.Listener
	conns chan *recordingConn
	errs  chan error
}

func (l *recordingListener) Accept() (net.Conn, error) {
	select {
	case err := <-l.errs:
		return nil, err
	default:
	}
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	k := &recordingConn{Conn: c}
	l.conns <- k
	return k, nil
}

// fixture is a Listener on loopback, or in memory.
type fixture struct {
	*listen.Listener
	inner *recordingListener
	roots *x509.CertPool
	addr  string

	connect func(ctx context.Context, network, address string) (net.Conn, error)
}

func setUp(t testing.TB, cfg listen.Config) *fixture {
	t.Helper()
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return setUpOn(t, cfg, inner, new(net.Dialer).DialContext)
}

// setUpInMemory creates a fixture for synctest, where a busy machine cannot cause deadlines to
// expire.
func setUpInMemory(t testing.TB, cfg listen.Config) *fixture {
	t.Helper()
	host := sim.NewNetwork(mathrand.New(mathrand.NewPCG(1, 1))).Host("127.0.0.1")
	inner, err := host.Listen("127.0.0.1:9000")
	if err != nil {
		t.Fatal(err)
	}
	return setUpOn(t, cfg, inner, func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) })
}

func setUpOn(t testing.TB, cfg listen.Config, inner net.Listener, connect func(context.Context, string, string) (net.Conn, error)) *fixture {
	t.Helper()
	cert, roots := selfSigned(t)
	if cfg.TLS == nil {
		cfg.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	}
	f := &fixture{inner: &recordingListener{inner, make(chan *recordingConn, 1000), make(chan error, 10)}, roots: roots, addr: inner.Addr().String(), connect: connect}
	var err error
	if f.Listener, err = listen.New(f.inner, cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// serve runs an http.Server on the fixture.
func (f *fixture) serve(t testing.TB, h http.HandlerFunc) *http.Server {
	t.Helper()
	srv := &http.Server{Handler: h, ConnState: f.ConnState, ReadHeaderTimeout: time.Minute, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	go func() { _ = srv.Serve(f) }()
	t.Cleanup(func() { _ = srv.Close() })
	return srv
}

func (f *fixture) client(t testing.TB, change func(*tls.Config)) *http.Client {
	t.Helper()
	cfg := &tls.Config{RootCAs: f.roots}
	if change != nil {
		change(cfg)
	}
	tr := &http.Transport{TLSClientConfig: cfg, ForceAttemptHTTP2: true, DialContext: f.connect}
	t.Cleanup(tr.CloseIdleConnections)
	return &http.Client{Transport: tr, Timeout: 20 * time.Second}
}

func (f *fixture) dial(t testing.TB) net.Conn {
	t.Helper()
	c, err := f.connect(t.Context(), "tcp", f.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return c
}

// connectTLS dials the fixture and returns both ends of the TLS connection.
func (f *fixture) connectTLS(t testing.TB) (client, server *tls.Conn, under *recordingConn) {
	t.Helper()
	client = tls.Client(f.dial(t), &tls.Config{RootCAs: f.roots, ServerName: "127.0.0.1"})
	done := make(chan error, 1)
	go func() { done <- client.Handshake() }()
	c, err := f.Accept()
	if err != nil {
		t.Fatal(err)
	}
	server, ok := c.(*tls.Conn)
	if !ok {
		t.Fatalf("Accept gave a %T", c)
	}
	t.Cleanup(func() { _ = server.Close() })
	if err := errors.Join(server.Handshake(), <-done); err != nil {
		t.Fatal(err)
	}
	under = <-f.inner.conns
	under.takeWrites()
	return client, server, under
}

// eventually polls until ok returns true, or fails the test.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for: %s", what)
		}
	}
}
