package rpc_test

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/rpctest"
)

// newRelay starts a node that forwards connections to member only.
func newRelay(t *testing.T, member string) *rpctest.Node {
	n := rpctest.New(t, nil)
	if err := n.Server.HandleRelay(n.Pool, func(address string) bool { return address == member }); err != nil {
		t.Fatal(err)
	}
	return n.Serve(t)
}

// poolWithout returns a pool of a new node that cannot connect to the address while cut is set.
func poolWithout(t *testing.T, address string, cut *atomic.Bool) *rpc.Pool {
	pool := rpc.NewPool(rpctest.New(t, nil).Identity, func(ctx context.Context, to string) (net.Conn, error) {
		if to == address && cut.Load() {
			return nil, net.ErrClosed
		}
		return new(net.Dialer).DialContext(ctx, "tcp", to)
	})
	t.Cleanup(pool.Close)
	return pool
}

func checkEcho(t *testing.T, c *rpc.Channel) {
	t.Helper()
	frame := bytes.Repeat([]byte("frame"), 200_000)
	if err := c.Send(frame); err != nil {
		t.Fatal(err)
	}
	if got, err := c.Recv(rpc.MaxMessage); err != nil || !bytes.Equal(got, frame) {
		t.Fatalf("received %d bytes: %v", len(got), err)
	}
}

func TestRelayCarriesConnectionsOverCutLink(t *testing.T) {
	target := serveChannels(t, make(chan error, 4))
	relay := newRelay(t, target.Address)
	var cut, reported atomic.Bool
	cut.Store(true)
	pool := poolWithout(t, target.Address, &cut)
	pool.OnFailure(func(address string) { reported.Store(address == target.Address) })
	if _, err := pool.Channel(t.Context(), target.Address, echoChannel); err == nil || !reported.Load() {
		t.Fatalf("without a relay: error %v, reported %t", err, reported.Load())
	}
	pool.SetPath(target.Address, rpc.Path{Relay: relay.Address})
	c, err := pool.Channel(t.Context(), target.Address, echoChannel)
	if err != nil || c.IsOutdated() {
		t.Fatal(err)
	}
	checkEcho(t, c)

	cut.Store(false)
	if pool.SetPath(target.Address, rpc.Path{}); !c.IsOutdated() {
		t.Error("the relayed channel is not outdated")
	}
	checkEcho(t, c) // a change of the path aborts nothing
	relay.Stop()
	if _, err := c.Recv(1); err == nil {
		t.Error("the tunnel outlives its relay")
	}
}

func TestRedialOutdatesChannels(t *testing.T) {
	target, pool := serveChannels(t, make(chan error, 2)), rpctest.New(t, nil).Pool
	for range 2 {
		c, err := pool.Channel(t.Context(), target.Address, echoChannel)
		if err != nil || c.IsOutdated() {
			t.Fatal(err)
		}
		if pool.Redial(target.Address); !c.IsOutdated() {
			t.Error("the channel is not outdated")
		}
	}
}

func TestRelayConnectsOnlyToMembers(t *testing.T) {
	stranger := rpctest.NewProxy(t, serveChannels(t, make(chan error, 1)).Address)
	pool := rpctest.New(t, nil).Pool
	pool.SetPath(stranger.Address, rpc.Path{Relay: newRelay(t, "member:1").Address})
	_, err := pool.Channel(t.Context(), stranger.Address, echoChannel)
	if err == nil || !strings.Contains(err.Error(), "no node of the cluster") || stranger.Accepted() > 0 {
		t.Errorf("%d connections, error %v", stranger.Accepted(), err)
	}
}

// Two nodes that each use the other as the relay must not forward a connection in a loop.
func TestRelayDoesNotUseAnotherRelay(t *testing.T) {
	target := serveChannels(t, make(chan error, 1))
	relay := newRelay(t, target.Address)
	relay.Pool.SetPath(target.Address, rpc.Path{Relay: rpctest.ListenSilent(t)})
	pool := rpctest.New(t, nil).Pool
	pool.SetPath(target.Address, rpc.Path{Relay: relay.Address})
	c, err := pool.Channel(t.Context(), target.Address, echoChannel)
	if err != nil {
		t.Fatal(err)
	}
	checkEcho(t, c)
}
