package rpc_test

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/roster"
	"holdfast/internal/rpc"
	"holdfast/internal/secret"
)

// rosterNodes returns a function that starts a node of one cluster. A nil Config stands for a release
// without rosters.
func rosterNodes(t *testing.T, isOldMember func() bool) func(id.Node, *roster.Config) (*rpc.Pool, string, *roster.Roster) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, _, err := secret.LoadOrCreate(filepath.Join(t.TempDir(), "secret"), rand.Reader)
	check(err)
	return func(node id.Node, cfg *roster.Config) (_ *rpc.Pool, _ string, r *roster.Roster) {
		if cfg != nil {
			r, err = roster.New(*cfg)
			check(err)
			t.Cleanup(r.Close)
		}
		identity, err := rpc.NewIdentity(rpc.Config{Secret: key, Node: node, Role: rpc.Storage, Rand: rand.Reader,
			Cluster: func() id.Cluster { return id.Cluster{1} }, Roster: r, IsOldMember: func(id.Node) bool { return isOldMember() }})
		check(err)
		server, err := rpc.NewServer(identity, rpc.ServerConfig{})
		check(err)
		check(server.HandleForMembers("test", t, rpc.UnaryJSON("Echo", func(_ *testing.T, _ context.Context, n int) (int, error) { return n, nil })))
		pool := rpc.NewPool(identity, nil)
		check(server.HandleRelay(pool, func(string) bool { return true }))
		l, err := net.Listen("tcp", "127.0.0.1:0")
		check(err)
		go func() { _ = server.Serve(l) }()
		t.Cleanup(func() {
			pool.Close()
			server.Stop(t.Context())
		})
		return pool, l.Addr().String(), r
	}
}

func TestCloneIsReportedAfterExchangeOfVerdicts(t *testing.T) {
	start, self := rosterNodes(t, func() bool { return false }), roster.Process{ID: "2", Node: "b", Address: "original:1", Storage: true}
	cfg := roster.Config{Self: roster.Process{ID: "1", Node: "a"}, IsJoinAddress: func(string) bool { return true },
		Probe: func(context.Context, string) (roster.Greeting, error) { return roster.Greeting{Self: self}, nil }}
	_, address, server := start(id.Node{1}, &cfg)
	cfg.Self = self
	pool, _, clone := start(id.Node{2}, &cfg)
	clone.SetReady()
	for range 1000 { // the server records the clone after the client has returned
		if pool.Greet(t.Context(), address) == nil {
			t.Fatal("the clone was admitted")
		} else if len(server.Rejected()) > 0 {
			return
		}
	}
	t.Error("the clone is not reported")
}

// The target cannot reach the original directly, and a clone is admitted if the original does not
// respond.
func TestRelayedCloneIsCheckedThroughRelay(t *testing.T) {
	start, always := rosterNodes(t, func() bool { return false }), func(string) bool { return true }
	noProbe := func(context.Context, string) (roster.Greeting, error) { return roster.Greeting{}, net.ErrClosed }
	_, relay, _ := start(id.Node{3}, &roster.Config{Self: roster.Process{ID: "3", Node: "c"}, IsJoinAddress: always, Probe: noProbe})
	cfg := roster.Config{Self: roster.Process{ID: "2", Node: "b", Address: "original:1", Storage: true}, IsJoinAddress: always, Probe: noProbe}
	original, originalAddress, originalRoster := start(id.Node{2}, &cfg)
	clone, _, cloneRoster := start(id.Node{2}, &cfg)
	originalRoster.SetReady()
	cloneRoster.SetReady()
	var targetPool atomic.Pointer[rpc.Pool]
	pool, target, _ := start(id.Node{1}, &roster.Config{Self: roster.Process{ID: "1", Node: "a"}, IsJoinAddress: always,
		Probe: func(ctx context.Context, _ string) (roster.Greeting, error) {
			return targetPool.Load().Identify(ctx, originalAddress)
		}})
	targetPool.Store(pool)
	pool.SetPath(originalAddress, rpc.Path{Relay: "no port"})
	original.SetPath(target, rpc.Path{Relay: relay})
	clone.SetPath(target, rpc.Path{Relay: relay})
	if err := original.Greet(t.Context(), target); err != nil {
		t.Errorf("the original is rejected: %v", err)
	}
	if clone.Greet(t.Context(), target) == nil {
		t.Error("the clone is admitted")
	}
}

func TestPeerWithoutRosterMustBeGossipMember(t *testing.T) {
	var member atomic.Bool
	start := rosterNodes(t, member.Load)
	current, currentAddress, _ := start(id.Node{1}, &roster.Config{Self: roster.Process{ID: "1", Node: "a"}, IsJoinAddress: func(string) bool { return member.Load() },
		Probe: func(context.Context, string) (roster.Greeting, error) {
			return roster.Greeting{}, errors.ErrUnsupported
		}})
	old, oldAddress, _ := start(id.Node{2}, nil)
	for _, want := range []bool{false, true} {
		member.Store(want)
		_, inbound := rpc.CallJSON[int](t.Context(), old.Conn(currentAddress), "/test/Echo", 1)
		outbound := current.Greet(t.Context(), oldAddress)
		if (inbound == nil) != want || (outbound == nil) != want || errors.Is(errors.Join(inbound, outbound), rpc.ErrRefused) {
			t.Errorf("member: %v; inbound: %v; outbound: %v", want, inbound, outbound)
		}
	}
}
