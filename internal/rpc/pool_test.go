package rpc_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/rpctest"
)

func TestIdleConnectionsClosedAndRedialed(t *testing.T) {
	var ahead atomic.Int64
	a, _ := serve(t, nil)
	b := rpctest.New(t, func(c *rpc.Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	})
	proxy, other := rpctest.NewProxy(t, a.Address), rpctest.NewProxy(t, a.Address)
	ask := func(p *rpctest.Proxy) {
		t.Helper()
		if _, err := callString(t, b, &rpctest.Node{Address: p.Address}, greet, "x"); err != nil {
			t.Fatal(err)
		}
	}
	for range 5 {
		ask(proxy)
	}
	if proxy.Accepted() != 1 {
		t.Errorf("%d connections for five calls", proxy.Accepted())
	}
	ahead.Store(int64(9 * time.Minute))
	ask(other)
	if proxy.OpenConns() != 1 {
		t.Error("a connection was closed before its time")
	}
	ahead.Store(int64(15 * time.Minute))
	ask(other)
	waitFor(t, "the idle connection to be closed", func() bool { return proxy.OpenConns() == 0 })
	if other.Accepted() != 1 {
		t.Error("a connection in use was closed")
	}
	ask(proxy)
}

// Changing the role must not make concurrent calls fail.
func TestSetRoleDuringCalls(t *testing.T) {
	a, _ := serve(t, nil)
	b := rpctest.New(t, nil)
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 25 {
				if _, err := callString(t, b, a, greet, "x"); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for n := range 10 {
		if err := b.Identity.SetRole([]rpc.Role{rpc.Front, rpc.Storage}[n%2]); err != nil {
			t.Fatal(err)
		}
	}
	all.Wait()
	if err := b.Identity.SetRole(rpc.Members); err == nil {
		t.Error("two roles at once")
	}
}

func TestDialIPv6AndHostNames(t *testing.T) {
	a := rpctest.New(t, nil)
	for _, address := range []string{"[::1]:1", "localhost:1"} {
		if _, err := callString(t, a, &rpctest.Node{Address: address}, greet, "x"); err == nil || !strings.Contains(err.Error(), "refused") && !strings.Contains(err.Error(), "cannot assign") && !strings.Contains(err.Error(), "unreachable") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestNoSecretIsPrinted(t *testing.T) {
	var cfg rpc.Config
	n := rpctest.New(t, func(c *rpc.Config) { cfg = *c })
	raw := make([]byte, 4)
	for i := range raw {
		raw[i] = 1 + byte(i)
	}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x"} {
		text := fmt.Sprintf(verb, cfg) + fmt.Sprintf(verb, &cfg) + fmt.Sprintf(verb, n.Identity)
		for _, b64 := range []string{"AQIDBAUG", fmt.Sprintf("%x", raw), "1 2 3 4 5"} {
			if strings.Contains(text, b64) {
				t.Errorf("%s prints the secret: %s", verb, text)
			}
		}
	}
}

// Simulations need both calls and channels to use the custom dialer.
func TestPoolUsesCustomDialer(t *testing.T) {
	a, _ := serve(t, nil)
	b := rpctest.New(t, nil)
	b.Pool.Close()
	var dialed atomic.Int64
	b.Pool = rpc.NewPool(b.Identity, func(ctx context.Context, address string) (net.Conn, error) {
		if address != "elsewhere:1" {
			t.Errorf("dialed %s", address)
		}
		dialed.Add(1)
		return new(net.Dialer).DialContext(ctx, "tcp", a.Address)
	})
	t.Cleanup(b.Pool.Close)
	if _, err := callString(t, b, &rpctest.Node{Address: "elsewhere:1"}, greet, "x"); err != nil || dialed.Load() != 1 {
		t.Errorf("a call: dialed %d times, %v", dialed.Load(), err)
	}
	c, err := b.Pool.Channel(t.Context(), "elsewhere:1", "x")
	if err != nil || dialed.Load() != 2 {
		t.Fatalf("a channel: dialed %d times, %v", dialed.Load(), err)
	}
	c.Close()
}
