// Package servertest runs whole servers in tests, and speaks to them as their clients do.
package servertest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/erasure"
	"holdfast/internal/secret"
	"holdfast/internal/vfs/vfstest"
	"holdfast/server"
)

// Patience is the longest that a test waits for one step.
const Patience = 2 * time.Minute

// Fixture is a configuration whose drives, certificates and secret (cluster.secret) are below Dir.
type Fixture struct {
	Dir    string
	Config server.Config
	// Log has what the server logs, unless the test replaces Config.Logger.
	Log *Log
}

// New makes a configuration with empty drives. Root is its root.
func New(t *testing.T, drives int, scheme erasure.Scheme) *Fixture {
	t.Helper()
	f := &Fixture{Dir: vfstest.MemoryDir(t), Log: &Log{}}
	root, err := secret.NewRoot("tester", "tester-password")
	if err != nil {
		t.Fatal(err)
	}
	shared, _, err := secret.LoadOrCreate(filepath.Join(f.Dir, "cluster.secret"), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	f.Config = server.Config{
		Address: "127.0.0.1:0", CertsDir: filepath.Join(f.Dir, "certs"), Secret: shared, Root: root, Scheme: scheme, Region: "us-east-1",
		ReclaimAfter: time.Second, ScrubInterval: -1, Drain: 5 * time.Second,
		Logger: slog.New(slog.NewTextHandler(f.Log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	for n := range drives {
		f.Config.Data = append(f.Config.Data, filepath.Join(f.Dir, "drive"+strconv.Itoa(n+1)))
	}
	return f
}

// Server is a running server and its clients.
type Server struct {
	server.Ready
	// Client has the root credentials.
	*minio.Client
	// HTTP trusts the server's certificate.
	HTTP *http.Client
	// End stops the server and returns what server.Run returned. Nil if the test started it by other means than a Fixture.
	End func() error
}

// Start runs the server until the test ends or End is called.
func (f *Fixture) Start(t *testing.T) *Server {
	t.Helper()
	return f.Boot(t).Ready(t)
}

// Process is a server that was started, and may not be ready yet.
type Process struct {
	up    chan server.Ready
	ended chan struct{}
	err   error // of server.Run, once ended is closed
	stop  context.CancelFunc
}

// Boot starts the server and does not wait. If it ends before the test wants it to, the test fails, and whatever waits in this
// package stops waiting.
func (f *Fixture) Boot(t *testing.T) *Process {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	p := &Process{up: make(chan server.Ready, 1), ended: make(chan struct{}), stop: cancel}
	cfg := f.Config
	go func() {
		defer close(p.ended)
		p.err = server.Run(ctx, cfg, func(s server.Ready) error { p.up <- s; return nil })
		if ctx.Err() == nil {
			t.Errorf("the server %s ended by itself: %v\n%s", cmp.Or(cfg.Network.Name, cfg.Address), p.err, f.Log.Tail())
			p.err = nil // reported
		}
	}()
	t.Cleanup(func() {
		if err := p.End(); err != nil {
			t.Errorf("the server did not stop cleanly: %v", err)
		}
	})
	return p
}

// End stops the server and returns what server.Run returned.
func (p *Process) End() error {
	p.stop()
	<-p.ended
	return p.err
}

// Ready waits until the server is.
func (p *Process) Ready(t *testing.T) *Server {
	t.Helper()
	select {
	case ready := <-p.up:
		r := Connect(t, ready)
		r.End = p.End
		return r
	case <-p.ended: // the test has failed
		t.FailNow()
	case <-time.After(Patience):
		t.Fatal("the server was not ready in time")
	}
	return nil
}

// Connect makes clients of a server that runs.
func Connect(t *testing.T, ready server.Ready) *Server {
	t.Helper()
	r := &Server{Ready: ready}
	pem, err := os.ReadFile(r.CA)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	t.Cleanup(transport.CloseIdleConnections)
	r.HTTP = &http.Client{Transport: transport}
	r.Client, err = minio.New(r.Address, &minio.Options{
		Creds: credentials.NewStaticV4("tester", "tester-password", ""), Secure: true, Transport: transport, Region: "us-east-1", MaxRetries: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Put stores an object in the bucket called bucket.
func (r *Server) Put(t *testing.T, key string, body []byte, sse encrypt.ServerSide) {
	t.Helper()
	_, err := r.PutObject(t.Context(), "bucket", key, bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{ServerSideEncryption: sse})
	if err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
}

// Wants reads an object back and compares.
func (r *Server) Wants(t *testing.T, key string, body []byte, sse encrypt.ServerSide) {
	t.Helper()
	o, err := r.GetObject(t.Context(), "bucket", key, minio.GetObjectOptions{ServerSideEncryption: sse})
	if err != nil {
		t.Fatalf("get %s: %v", key, err)
	}
	defer o.Close()
	if got, err := io.ReadAll(o); err != nil || !bytes.Equal(got, body) {
		t.Errorf("%s: read %d bytes, %v; want the %d that were put", key, len(got), err, len(body))
	}
}

// Fetch gets a URL without a signature and returns status and body.
func (r *Server) Fetch(t *testing.T, url string) (int, string) {
	t.Helper()
	resp, err := r.HTTP.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// WaitWhole waits until the server says that everything has full redundancy.
func (r *Server) WaitWhole(t *testing.T) {
	t.Helper()
	Eventually(t, "full redundancy", func() bool {
		_, text := r.Fetch(t, "https://"+r.Address+"/-/metrics")
		return strings.Contains(text, "\nholdfast_full_redundancy 1\n")
	})
}

// Payload returns n random bytes.
func Payload(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// Refused fails unless the server does not start, with an error that contains want.
func (f *Fixture) Refused(t *testing.T, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	err := server.Run(ctx, f.Config, func(server.Ready) error { cancel(); return nil })
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the server: got %v, want an error with %q", err, want)
	}
}
