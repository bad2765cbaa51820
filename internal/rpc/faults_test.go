package rpc_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"math/big"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/internal/testsupport/slowtest"
)

// selfSignedNodeCert returns a self-signed certificate that claims a node identity.
func selfSignedNodeCert(t testing.TB) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{Organization: []string{"Holdfast"}, CommonName: "Holdfast peers"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		URIs:        []*url.URL{{Scheme: "holdfast", Host: id.Node{5}.String(), Path: "/storage"}},
	}
	der, err := x509.CreateCertificate(rand.Reader, c, c, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// The server must not rely on the client's verification.
func TestServerVerifiesClientCertificate(t *testing.T) {
	a, _ := serve(t, nil)
	own := selfSignedNodeCert(t)
	for name, cfg := range map[string]*tls.Config{
		"no certificate":           {InsecureSkipVerify: true, NextProtos: []string{rpc.Protocol}},
		"a certificate of its own": {InsecureSkipVerify: true, NextProtos: []string{rpc.Protocol}, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil }},
		"TLS 1.2":                  {InsecureSkipVerify: true, NextProtos: []string{rpc.Protocol}, MaxVersion: tls.VersionTLS12},
	} {
		c, err := tls.Dial("tcp", a.Address, cfg)
		if err == nil {
			_ = c.SetDeadline(time.Now().Add(30 * time.Second))
			_, err = io.ReadAll(c) // In TLS 1.3, the client sees the rejection only when it reads.
			c.Close()
		}
		if err == nil || errors.Is(err, net.ErrClosed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	waitFor(t, "the log", func() bool { return strings.Contains(a.Log.String(), "different cluster secret") })
}

func TestClockSkewReported(t *testing.T) {
	a, _ := serve(t, nil)
	late := rpctest.New(t, func(c *rpc.Config) { c.Now = func() time.Time { return time.Now().Add(72 * time.Hour) } })
	_, err := callString(t, late, a, hello, "x")
	if !kind.Is(err, kind.Unavailable) || !strings.Contains(err.Error(), "clocks") || errors.Is(err, rpc.ErrSecret) {
		t.Errorf("got %v", err)
	}
}

// The cases are a hung handler, a peer that never completes the handshake, and a peer that is
// suspended between calls.
func TestCallsToHungPeerTimeOut(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(t testing.TB) {
		a, _ := serve(t, nil)
		proxy := rpctest.NewProxy(t, a.Address)
		ask := func(address, method string) error {
			ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
			defer cancel()
			_, err := rpc.Call[wrapperspb.StringValue](ctx, a.Pool.Conn(address), method, wrapperspb.String("x"))
			return err
		}
		began := time.Now()
		if err := ask(a.Address, hang); !kind.Is(err, kind.Timeout) || errors.Is(err, rpc.ErrNotSent) {
			t.Errorf("a handler that hangs: %v", err)
		}
		if err := ask(rpctest.ListenSilent(t), greet); !kind.Is(err, kind.Timeout) || !errors.Is(err, rpc.ErrNotSent) {
			t.Errorf("a silent listener: %v", err)
		}
		if _, err := rpc.Call[wrapperspb.StringValue](testContext(t), a.Pool.Conn(proxy.Address), greet, wrapperspb.String("x")); err != nil {
			t.Fatal(err)
		}
		proxy.SetPaused(true)
		if err := ask(proxy.Address, greet); !kind.Is(err, kind.Timeout) || errors.Is(err, rpc.ErrNotSent) {
			t.Errorf("a peer that was stopped: %v", err)
		}
		if took := time.Since(began); took > 25*time.Second {
			t.Errorf("three calls of 0.3 s took %v", took)
		}
		proxy.SetPaused(false)
		if _, err := rpc.Call[wrapperspb.StringValue](testContext(t), a.Pool.Conn(proxy.Address), greet, wrapperspb.String("x")); err != nil {
			t.Errorf("after it went on: %v", err)
		}
	})
}

// A call without a deadline must still fail if the peer accepts the connection but never responds.
func TestUnreachablePeerFailsWithoutDeadline(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	a := rpctest.New(t, nil)
	_, err := rpc.Call[wrapperspb.StringValue](context.Background(), a.Pool.Conn(rpctest.ListenSilent(t)), greet, wrapperspb.String("x"))
	if !errors.Is(err, rpc.ErrNotSent) {
		t.Errorf("got %v", err)
	}
	_, err = rpc.Call[wrapperspb.StringValue](context.Background(), a.Pool.Conn("127.0.0.1:1"), greet, wrapperspb.String("x"))
	if !errors.Is(err, rpc.ErrNotSent) || !kind.Is(err, kind.Unavailable) || !strings.Contains(err.Error(), "refused") {
		t.Errorf("a port that nobody listens on: %v", err)
	}
}

// This test takes as long as CallTimeout.
func TestDefaultCallTimeout(t *testing.T) {
	slowtest.Integration(t)
	if testing.Short() {
		t.Skip("takes 10 s")
	}
	t.Parallel()
	a, _ := serve(t, nil)
	proxy := rpctest.NewProxy(t, a.Address)
	call := func() error {
		_, err := rpc.Call[wrapperspb.StringValue](context.Background(), a.Pool.Conn(proxy.Address), greet, wrapperspb.String("x"))
		return err
	}
	if err := call(); err != nil {
		t.Fatal(err)
	}
	proxy.SetPaused(true) // so that the server-side timeout cannot end the call
	done := make(chan error, 1)
	go func() { done <- call() }()
	select {
	case err := <-done:
		if !kind.Is(err, kind.Timeout) { // A keepalive failure would come later and return Unavailable.
			t.Errorf("got %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("the call did not return")
	}
}

func TestReconnectAfterDisconnect(t *testing.T) {
	a, _ := serve(t, nil)
	proxy := rpctest.NewProxy(t, a.Address)
	conn := a.Pool.Conn(proxy.Address)
	for range 3 {
		waitFor(t, "an answer", func() bool {
			_, err := rpc.Call[wrapperspb.StringValue](testContext(t), conn, greet, wrapperspb.String("x"))
			return err == nil
		})
		proxy.DropConnections()
	}
}

// A caller that retries must know that the call may have been executed.
func TestInterruptedCallIsNotErrNotSent(t *testing.T) {
	a, _ := serve(t, nil)
	proxy := rpctest.NewProxy(t, a.Address)
	conn := a.Pool.Conn(proxy.Address)
	if _, err := rpc.Call[wrapperspb.StringValue](testContext(t), conn, greet, wrapperspb.String("x")); err != nil {
		t.Fatal(err)
	}
	before, done := proxy.BytesForwarded(), make(chan error, 1)
	go func() {
		_, err := rpc.Call[wrapperspb.StringValue](testContext(t), conn, hang, wrapperspb.String(strings.Repeat("x", 10_000)))
		done <- err
	}()
	waitFor(t, "the call to arrive", func() bool { return proxy.BytesForwarded() > before+10_000 })
	proxy.DropConnections()
	if err := <-done; !kind.Is(err, kind.Unavailable) || errors.Is(err, rpc.ErrNotSent) {
		t.Errorf("got %v", err)
	}
}

func TestCanceledCallReturnsCanceled(t *testing.T) {
	a, _ := serve(t, nil)
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(20*time.Millisecond, cancel)
	if _, err := rpc.Call[wrapperspb.StringValue](ctx, a.Pool.Conn(a.Address), hang, wrapperspb.String("x")); !kind.Is(err, kind.Canceled) || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestMessageSizeLimit(t *testing.T) {
	a, _ := serve(t, nil)
	if _, err := callString(t, a, a, greet, strings.Repeat("x", rpc.MaxMessage)); err == nil || !strings.Contains(err.Error(), "larger than max") {
		t.Errorf("a protobuf message: %v", err)
	}
	if _, err := callString(t, a, a, greet, strings.Repeat("x", rpc.MaxMessage-20)); err == nil || !strings.Contains(err.Error(), "larger than max") {
		t.Errorf("an answer that is too large: %v", err)
	}
}

func TestMaxStreamsEnforced(t *testing.T) {
	a := rpctest.New(t, nil)
	a.ResetServer(t, rpc.ServerConfig{MaxStreams: 4})
	e := &example{hold: make(chan struct{}), entered: make(chan struct{}, 4)}
	if err := a.Server.Handle(desc(), e, roles()); err != nil {
		t.Fatal(err)
	}
	a.Serve(t)
	if _, err := callString(t, a, a, greet, "x"); err != nil { // The client learns the limit from the first connection.
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			if _, err := callString(t, a, a, hang, "x"); err != nil {
				t.Error(err)
			}
		})
	}
	for range 4 {
		<-e.entered
	}
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	_, err := rpc.Call[wrapperspb.StringValue](ctx, a.Pool.Conn(a.Address), greet, wrapperspb.String("x"))
	if !kind.Is(err, kind.Timeout) || !errors.Is(err, rpc.ErrNotSent) {
		t.Errorf("a fifth call: %v", err)
	}
	close(e.hold)
	all.Wait()
	if _, err := callString(t, a, a, greet, "x"); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}

func TestMaxConnsEnforced(t *testing.T) {
	a := rpctest.New(t, nil)
	a.ResetServer(t, rpc.ServerConfig{MaxConns: 2})
	if err := a.Server.Handle(desc(), &example{}, roles()); err != nil {
		t.Fatal(err)
	}
	a.Serve(t)
	var idle []net.Conn
	for range 2 {
		c, err := net.Dial("tcp", a.Address)
		if err != nil {
			t.Fatal(err)
		}
		idle = append(idle, c)
	}
	third, err := net.Dial("tcp", a.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer third.Close()
	_ = third.SetDeadline(time.Now().Add(30 * time.Second))
	if n, err := third.Read(make([]byte, 1)); n != 0 || err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a third connection: %v", err)
	}
	for _, c := range idle {
		_ = c.SetDeadline(time.Now().Add(time.Millisecond))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a connection within the bound: %v", err)
		}
		c.Close()
	}
	waitFor(t, "room", func() bool { _, err := callString(t, a, a, greet, "x"); return err == nil })
}

// The payload must not appear on the wire. A control run without TLS checks that the test could
// find it.
func TestTrafficIsEncrypted(t *testing.T) {
	canary := bytes.Repeat([]byte("canary of the plain text/"), 200)
	a, _ := serve(t, nil)
	proxy := rpctest.NewProxy(t, a.Address).Record()
	f, err := rpc.Call[wrapperspb.BytesValue](testContext(t), a.Pool.Conn(proxy.Address), echo, wrapperspb.Bytes(canary))
	if err != nil || len(f.GetValue()) != len(canary) {
		t.Fatal(err)
	}
	if seen := proxy.Recorded(); len(seen) < 2*len(canary) || bytes.Contains(seen, canary[:20]) || bytes.Contains(seen, []byte("test.Example")) {
		t.Errorf("%d bytes passed, and could be read", len(seen))
	}

	plain := grpc.NewServer()
	plain.RegisterService(&grpc.ServiceDesc{ServiceName: "test.Example", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{{
		MethodName: "Greet", Handler: func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			var q wrapperspb.BytesValue
			return &q, decode(&q)
		},
	}}}, nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go plain.Serve(l)
	defer plain.Stop()
	control := rpctest.NewProxy(t, l.Addr().String()).Record()
	conn, err := grpc.NewClient("passthrough:///"+control.Address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := rpc.Call[wrapperspb.BytesValue](testContext(t), conn, greet, wrapperspb.Bytes(canary)); err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(control.Recorded(), canary[:20]) {
		t.Error("the proxy does not see what is plain: this test proves nothing")
	}
}

func TestConcurrentCalls(t *testing.T) {
	t.Parallel()
	a, _ := serve(t, nil)
	proxy := rpctest.NewProxy(t, a.Address)
	var all sync.WaitGroup
	for n := range 12 {
		all.Go(func() {
			for i := range 20 {
				size := (n*7919 + i*104729) % 400_000
				conn := a.Pool.Conn(proxy.Address)
				data := bytes.Repeat([]byte{byte(n), byte(i)}, size/2)
				got, err := rpc.Call[wrapperspb.BytesValue](testContext(t), conn, echo, wrapperspb.Bytes(data))
				if err != nil {
					if !kind.Is(err, kind.Unavailable) {
						t.Error(err)
					}
					continue
				}
				if !bytes.Equal(got.GetValue(), data) {
					t.Error("another's bytes")
				}
				if n == 0 && i%5 == 4 {
					proxy.DropConnections()
				}
			}
		})
	}
	all.Wait()
}
