// Package rpctest creates nodes for testing RPC services. The nodes communicate over the loopback
// interface or an in-memory network.
package rpctest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"log/slog"
	"sync"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/secret"
)

// Node is a test node with an identity, a connection pool and a server.
type Node struct {
	Identity *rpc.Identity
	Pool     *rpc.Pool
	Server   *rpc.Server
	Address  string // set by Serve
	Log      *Log
	serving  sync.WaitGroup
}

// Secret returns a deterministic cluster secret that differs for each n.
func Secret(t testing.TB, n byte) secret.Cluster {
	t.Helper()
	raw := make([]byte, secret.Size)
	for i := range raw {
		raw[i] = n + byte(i)
	}
	s, err := secret.Parse(base64.StdEncoding.EncodeToString(raw))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// New returns a storage node with cluster ID {1} and the secret Secret(t, 1). If configure is not
// nil, it is called to adjust the node's configuration. The node is closed when the test ends.
func New(t testing.TB, configure func(*rpc.Config)) *Node {
	t.Helper()
	node, err := id.Random[id.Node](rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{Log: &Log{}}
	cfg := rpc.Config{
		Secret: Secret(t, 1), Node: node, Role: rpc.Storage, Cluster: func() id.Cluster { return id.Cluster{1} },
		Rand: rand.Reader, Logger: slog.New(slog.NewTextHandler(n.Log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	cfg.PeerTimeout = Timeout(t)
	if configure != nil {
		configure(&cfg)
	}
	if n.Identity, err = rpc.NewIdentity(cfg); err != nil {
		t.Fatal(err)
	}
	n.Pool = rpc.NewPool(n.Identity, dialer(t))
	t.Cleanup(n.Pool.Close)
	n.ResetServer(t, rpc.ServerConfig{})
	return n
}

// ResetServer replaces the node's server with a new server that has the given limits. The old
// server must not be serving.
func (n *Node) ResetServer(t testing.TB, cfg rpc.ServerConfig) {
	t.Helper()
	var err error
	if n.Server, err = rpc.NewServer(n.Identity, cfg); err != nil {
		t.Fatal(err)
	}
}

// Serve starts serving on loopback. Services must be registered first.
func (n *Node) Serve(t testing.TB) *Node {
	t.Helper()
	l := Listen(t)
	n.Address = l.Addr().String()
	n.serving.Go(func() {
		if err := n.Server.Serve(l); err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	t.Cleanup(n.Stop)
	return n
}

// Stop aborts all calls and stops the server.
func (n *Node) Stop() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	n.Server.Stop(ctx)
	n.serving.Wait()
}

// Log captures log output. It is safe for concurrent use.
type Log struct {
	mu sync.Mutex
	b  bytes.Buffer
}

// Write implements io.Writer.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// String returns everything that has been logged.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
