package gray

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"time"
)

// TestProxyDelaysTraffic checks that data and EOF are forwarded, with a delay, in both directions.
func TestProxyDelaysTraffic(t *testing.T) {
	listen := func() net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	behind, front := listen(), listen()
	defer behind.Close()
	go func() { // echoes the input after EOF
		c, err := behind.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		b, _ := io.ReadAll(c)
		_, _ = c.Write(b)
	}()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	const delay = 30 * time.Millisecond
	p := &Proxy{Dial: func(ctx context.Context) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", behind.Addr().String())
	}}
	p.SetDelay(delay)
	go func() { done <- p.Serve(ctx, front) }()
	c, err := net.Dial("tcp", front.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	sent := bytes.Repeat([]byte("0123456789"), 100_000)
	began := time.Now()
	if _, err := c.Write(sent); err != nil {
		t.Fatal(err)
	}
	if err := c.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(c)
	if err != nil || !bytes.Equal(got, sent) {
		t.Errorf("received %d of %d bytes: %v", len(got), len(sent), err)
	}
	if took := time.Since(began); took < 2*delay {
		t.Errorf("round trip took only %s", took)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
