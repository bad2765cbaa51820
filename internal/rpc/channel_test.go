package rpc_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/internal/testsupport/slowtest"
)

const (
	echoChannel    = "test.Answer" // echoes each frame
	failingChannel = "test.Denied" // fails after a frame
)

// serveChannels starts a node with channel handlers. The error that ends each echoChannel call is
// sent to ended.
func serveChannels(t testing.TB, ended chan error) *rpctest.Node {
	t.Helper()
	n := rpctest.New(t, nil)
	err := errors.Join(
		n.Server.HandleChannel(echoChannel, rpc.Members, func(_ context.Context, c *rpc.Channel) error {
			for {
				frame, err := c.Recv(rpc.MaxMessage)
				if err == nil {
					err = c.Send(frame)
				}
				if err != nil {
					ended <- err
					return nil
				}
			}
		}),
		n.Server.HandleChannel(failingChannel, rpc.Members, func(_ context.Context, c *rpc.Channel) error {
			frame, err := c.Recv(100)
			if string(frame) == "panic" {
				panic("at the disco")
			}
			return errors.Join(err, kind.New(kind.Full, "no room"))
		}),
		n.Server.HandleChannel("test.Front", rpc.Front, func(context.Context, *rpc.Channel) error { return nil }),
	)
	if err != nil {
		t.Fatal(err)
	}
	return n.Serve(t)
}

func openChannel(t testing.TB, from *rpctest.Node, address, method string) *rpc.Channel {
	t.Helper()
	c, err := from.Pool.Channel(t.Context(), address, method)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// Frames of any size must arrive intact, and must be encrypted on the wire.
func TestChannelIsFullDuplex(t *testing.T) {
	n := serveChannels(t, make(chan error, 1))
	proxy := rpctest.NewProxy(t, n.Address).Record()
	c := openChannel(t, n, proxy.Address, echoChannel)
	sizes := []int{0, 1, 100, 4 << 10, 16 << 10, 16<<10 + 1, 2 << 20, rpc.MaxMessage, 0, 7}
	body := make([]byte, rpc.MaxMessage)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(body)
	var sending sync.WaitGroup
	sending.Go(func() {
		for _, size := range sizes {
			if err := c.Send(body[:size]); err != nil {
				t.Error(err)
			}
		}
	})
	for _, size := range sizes {
		if got, err := c.Recv(rpc.MaxMessage); err != nil || !bytes.Equal(got, body[:size]) {
			t.Fatalf("%d bytes of %d, %v", len(got), size, err)
		}
	}
	sending.Wait()
	if bytes.Contains(proxy.Recorded(), body[:20]) || bytes.Contains(proxy.Recorded(), []byte(echoChannel)) {
		t.Error("plaintext is visible on the wire")
	}
}

// The cases are a handler error, a rejection, an unexpected close and an oversized frame.
func TestChannelReportsCloseReason(t *testing.T) {
	ended := make(chan error, 1)
	n := serveChannels(t, ended)
	c := openChannel(t, n, n.Address, failingChannel)
	if err := c.Send(nil); err != nil {
		t.Error(err)
	}
	if _, err := c.Recv(1); !kind.Is(err, kind.Full) {
		t.Errorf("the handler's error: %v", err)
	}
	c = openChannel(t, n, n.Address, failingChannel)
	if err := c.Send([]byte("panic")); err != nil {
		t.Error(err)
	}
	if _, err := c.Recv(1); err == nil || err == io.EOF || !strings.Contains(n.Log.String(), "disco") {
		t.Errorf("a panic: %v", err)
	}
	for range 5 { // The rejection must arrive even if the client has already sent a lot of data.
		c = openChannel(t, n, n.Address, "test.Front")
		_ = c.Send(make([]byte, 300_000))
		if _, err := c.Recv(1); !errors.Is(err, rpc.ErrRole) {
			t.Errorf("another role: %v", err)
		}
	}
	front := rpctest.New(t, func(c *rpc.Config) { c.Role = rpc.Front })
	if _, err := openChannel(t, front, n.Address, "test.Front").Recv(1); err != io.EOF {
		t.Errorf("normal close: %v", err)
	}
	other := rpctest.New(t, func(cfg *rpc.Config) { cfg.Cluster = func() id.Cluster { return id.Cluster{9} } })
	if _, err := openChannel(t, other, n.Address, echoChannel).Recv(1); !errors.Is(err, rpc.ErrCluster) {
		t.Errorf("another cluster: %v", err)
	}
	openChannel(t, n, n.Address, echoChannel).Close()
	if err := <-ended; err == nil || err == io.EOF {
		t.Errorf("a connection that was closed: %v", err)
	}
	c = openChannel(t, n, n.Address, echoChannel)
	if err := c.Send(make([]byte, 3<<20)); err != nil {
		t.Error(err)
	}
	if _, err := c.Recv(3<<20 - 1); !kind.Is(err, kind.Unavailable) {
		t.Errorf("a frame beyond bounds: %v", err)
	}
}

// Canceling the context must end the channel on both sides.
func TestChannelEndsWithItsContext(t *testing.T) {
	ended := make(chan error, 2)
	n := serveChannels(t, ended)
	ctx, cancel := context.WithCancel(t.Context())
	c, err := n.Pool.Channel(ctx, n.Address, echoChannel)
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(10*time.Millisecond, cancel)
	if _, err := c.Recv(1); !kind.Is(err, kind.Unavailable) {
		t.Errorf("its context is over: %v", err)
	}
	if err := <-ended; err == nil || err == io.EOF {
		t.Errorf("at the other end: %v", err)
	}
	if _, err := n.Pool.Channel(ctx, n.Address, echoChannel); !errors.Is(err, rpc.ErrNotSent) {
		t.Errorf("a context that was over before: %v", err)
	}
}

// The channel must fail after Config.PeerTimeout if the peer stops reading.
func TestChannelTimesOutOnStalledPeer(t *testing.T) {
	slowtest.Integration(t)
	if testing.Short() {
		t.Skip("takes 3 s")
	}
	t.Parallel()
	n := rpctest.New(t, func(c *rpc.Config) { c.PeerTimeout = 0 }) // Use the default. This test needs real TCP.
	if err := n.Server.HandleChannel("test.Busy", rpc.Storage, func(ctx context.Context, _ *rpc.Channel) error { <-ctx.Done(); return nil }); err != nil {
		t.Fatal(err)
	}
	n.Serve(t)
	c, done := openChannel(t, n, n.Address, "test.Busy"), make(chan error, 1)
	go func() {
		var err error
		for err == nil {
			err = c.Send(make([]byte, 1<<20))
		}
		done <- err
	}()
	select {
	case err := <-done:
		if !kind.Is(err, kind.Unavailable) {
			t.Errorf("got %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("Send did not return")
	}
}

// Stop does not wait for a channel to end, but must let its last responses through.
func TestStopFlushesChannelResponses(t *testing.T) {
	runSimulated(t, func(t testing.TB) {
		n := rpctest.New(t, nil)
		begun, stopping := make(chan struct{}), make(chan struct{})
		err := n.Server.HandleChannel("test.Late", rpc.Storage, func(ctx context.Context, c *rpc.Channel) error {
			close(begun)
			<-stopping
			time.Sleep(20 * time.Millisecond) // let Stop start
			_ = c.Send([]byte("last"))
			<-ctx.Done()
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		n.Serve(t)
		c := openChannel(t, n, n.Address, "test.Late")
		<-begun
		close(stopping)
		n.Server.Stop(t.Context())
		if got, err := c.Recv(10); err != nil || string(got) != "last" {
			t.Errorf("%q, %v", got, err)
		}
	})
}

// A protocol violation by an authenticated peer must affect only its own connection.
func TestMalformedChannelIsClosed(t *testing.T) { runSimulated(t, testMalformedChannel) }

func testMalformedChannel(t testing.TB) {
	n := serveChannels(t, make(chan error, 1))
	var all sync.WaitGroup
	for name, first := range map[string][]byte{
		"no frame":            []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
		"no room for a name":  {0, 0, 0, 0, 3, 1, 2, 3},
		"a name without end":  {0, 0xFF, 0, 0, 0},
		"silence":             {0},
		"a method of streams": append(append([]byte{0, 0, 0, 0, 16 + byte(len(mirror)), 1}, make([]byte, 15)...), mirror...),
	} {
		for _, protocol := range []string{rpc.ChannelProtocol, rpc.Protocol} {
			all.Go(func() {
				raw, err := rpctest.Dial(t, n.Address)
				if err != nil {
					t.Error(err)
					return
				}
				defer raw.Close()
				c, err := n.Identity.ClientHandshake(t.Context(), raw, protocol)
				if err != nil {
					t.Error(err)
					return
				}
				_ = raw.SetDeadline(time.Now().Add(20 * time.Second))
				if _, err := c.Write(first); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				if _, err := io.Copy(io.Discard, raw); errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("%s, %s: the connection is kept", name, protocol)
				}
			})
		}
	}
	all.Wait()
	for name, certs := range map[string][]tls.Certificate{"none": nil, "its own": {selfSignedNodeCert(t)}} {
		raw, err := rpctest.Dial(t, n.Address)
		if err != nil {
			t.Fatal(err)
		}
		c := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{rpc.ChannelProtocol}, Certificates: certs})
		_ = c.SetDeadline(time.Now().Add(20 * time.Second))
		if _, err = io.ReadAll(c); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a certificate, %s: %v", name, err)
		}
		c.Close()
	}
	c := openChannel(t, n, n.Address, echoChannel)
	if err := c.Send([]byte("x")); err != nil {
		t.Error(err)
	}
	if _, err := c.Recv(1); err != nil {
		t.Error(err)
	}
}
