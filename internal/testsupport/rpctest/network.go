package rpctest

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Network provides access to an in-memory network, as a host with the address 127.0.0.1. It is
// implemented by *sim.Host.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// bubble is the testing.TB of a test that runs in Bubble. It carries the network that New, NewProxy
// and ListenSilent use.
type bubble struct {
	testing.TB
	network Network
	ports   atomic.Int32 // number of ports allocated
}

// Bubble runs a test in a synctest bubble, with the test's nodes and proxies on the given network.
// The clock advances only when all goroutines are blocked, so a busy machine cannot cause a
// timeout. Use Bubble when a step must finish within a short timeout.
func Bubble(t *testing.T, network Network, test func(testing.TB)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() {
			// The clock stops when the test ends, so let the timers of closed connections expire.
			time.Sleep(time.Minute)
		})
		test(&bubble{TB: t, network: network})
	})
}

// Timeout returns a value for rpc.Config.PeerTimeout that should never expire during the test. In a
// Bubble, it returns zero, which selects the default. With the real clock, it returns a duration
// longer than any stall on a busy machine.
func Timeout(t testing.TB) time.Duration {
	if _, ok := t.(*bubble); ok {
		return 0
	}
	return time.Minute
}

// Listen listens on a free port of the test's network. Outside a Bubble, it uses the loopback
// interface.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	var (
		l   net.Listener
		err error
	)
	if b, ok := t.(*bubble); ok {
		l, err = b.network.Listen(fmt.Sprint("127.0.0.1:", 1024+b.ports.Add(1)))
	} else {
		l, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// Dial connects to an address of the test's network.
func Dial(t testing.TB, address string) (net.Conn, error) {
	if dial := dialer(t); dial != nil {
		return dial(context.Background(), address)
	}
	return net.Dial("tcp", address)
}

// dialer returns the Bubble's dial function. Outside a Bubble it returns nil, which makes
// rpc.NewPool use TCP.
func dialer(t testing.TB) func(context.Context, string) (net.Conn, error) {
	if b, ok := t.(*bubble); ok {
		return b.network.Dial
	}
	return nil
}
