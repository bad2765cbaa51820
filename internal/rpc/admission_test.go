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

func TestPeerWithoutRosterMustBeGossipMember(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var member atomic.Bool
	key, _, err := secret.LoadOrCreate(filepath.Join(t.TempDir(), "secret"), rand.Reader)
	check(err)
	start := func(node id.Node, r *roster.Roster) (*rpc.Pool, string) {
		identity, err := rpc.NewIdentity(rpc.Config{Secret: key, Node: node, Role: rpc.Storage, Rand: rand.Reader,
			Cluster: func() id.Cluster { return id.Cluster{1} }, Roster: r, IsOldMember: func(id.Node) bool { return member.Load() }})
		check(err)
		server, err := rpc.NewServer(identity, rpc.ServerConfig{})
		check(err)
		check(server.HandleForMembers("test", t, rpc.UnaryJSON("Echo", func(_ *testing.T, _ context.Context, n int) (int, error) { return n, nil })))
		l, err := net.Listen("tcp", "127.0.0.1:0")
		check(err)
		go func() { _ = server.Serve(l) }()
		pool := rpc.NewPool(identity, nil)
		t.Cleanup(func() {
			pool.Close()
			server.Stop(t.Context())
		})
		return pool, l.Addr().String()
	}
	r, err := roster.New(roster.Config{Self: roster.Process{ID: "1", Node: "a"}, IsJoinAddress: func(string) bool { return member.Load() },
		Probe: func(context.Context, string) (roster.Greeting, error) {
			return roster.Greeting{}, errors.ErrUnsupported
		}})
	check(err)
	defer r.Close()
	current, currentAddress := start(id.Node{1}, r)
	old, oldAddress := start(id.Node{2}, nil)
	for _, want := range []bool{false, true} {
		member.Store(want)
		_, inbound := rpc.CallJSON[int](t.Context(), old.Conn(currentAddress), "/test/Echo", 1)
		outbound := current.Greet(t.Context(), oldAddress)
		if (inbound == nil) != want || (outbound == nil) != want || errors.Is(errors.Join(inbound, outbound), rpc.ErrRefused) {
			t.Errorf("member: %v; inbound: %v; outbound: %v", want, inbound, outbound)
		}
	}
}
