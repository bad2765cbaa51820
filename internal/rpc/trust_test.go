package rpc_test

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/rpctest"
)

// Dropping a secret must also close existing connections, even in the middle of a call.
func TestDroppedSecretEndsConnections(t *testing.T) {
	former, next := rpctest.Secret(t, 1), rpctest.Secret(t, 2)
	a, err := rpc.NewAuthority(former, time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	b, err := rpc.NewAuthority(next, time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	successor, err := a.IssueSuccession(b, time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ended, replaced := make(chan error, 1), make(chan error, 100)
	server := serveChannels(t, ended)
	old := rpctest.New(t, func(c *rpc.Config) { c.OnSecretReplaced = func(err error) { replaced <- err } })
	fresh := rpctest.New(t, func(c *rpc.Config) { c.Secret = next })
	c := openChannel(t, old, server.Address, echoChannel)
	if err := c.Send([]byte("x")); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Recv(100); err != nil {
		t.Fatal(err)
	}
	both := rpc.Trust{Own: []rpc.OwnSecret{{Secret: former}, {Secret: next}}}
	if err := server.Identity.SetTrust(both); err != nil {
		t.Fatal(err)
	}
	if err := c.Send([]byte("x")); err != nil {
		t.Errorf("while both are accepted: %v", err)
	}
	if _, err := c.Recv(100); err != nil {
		t.Errorf("while both are accepted: %v", err)
	}
	openChannel(t, fresh, server.Address, echoChannel).Close()
	<-ended
	if err := server.Identity.SetTrust(rpc.Trust{Own: []rpc.OwnSecret{{Secret: next, CrossCerts: [][]byte{successor}}}}); err != nil {
		t.Fatal(err)
	}
	<-ended
	if _, err := c.Recv(100); err == nil {
		t.Error("the channel goes on")
	}
	if _, err := old.Pool.Channel(t.Context(), server.Address, echoChannel); !errors.Is(err, rpc.ErrSecretReplaced) || !strings.Contains(err.Error(), "--cluster-secret-file") {
		t.Errorf("the former secret: %v", err)
	}
	if err := <-replaced; !errors.Is(err, rpc.ErrSecretReplaced) {
		t.Errorf("the node was told %v", err)
	}
	openChannel(t, fresh, server.Address, echoChannel).Close()
}

// The side that opened a channel or stream may be the one that drops the secret.
func TestClientDroppingSecretEndsStreams(t *testing.T) {
	entered := make(chan struct{}, 1)
	server, other := serveChannels(t, make(chan error, 1)), serveStreams(t, &streams{entered: entered, release: make(chan struct{})}, nil)
	client := rpctest.New(t, nil)
	c := openChannel(t, client, server.Address, echoChannel)
	ended := make(chan error, 2)
	go func() {
		_, err := c.Recv(100)
		ended <- err
	}()
	go func() {
		_, err := exchangeOnce(t.Context(), client, other.Address, stall, []byte("x"))
		ended <- err
	}()
	<-entered
	if err := client.Identity.SetTrust(rpc.Trust{Own: []rpc.OwnSecret{{Secret: rpctest.Secret(t, 2)}}}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		select {
		case err := <-ended:
			if err == nil {
				t.Error("an answer of a peer that is not trusted any more was taken")
			}
		case <-time.After(20 * time.Second):
			t.Fatal("a connection to a peer of a dropped secret goes on")
		}
	}
}

// Calls must be rejected even on a connection that predates the change.
func TestDroppedSecretRejectsCalls(t *testing.T) {
	server, _ := serve(t, nil)
	old := rpctest.New(t, nil)
	if _, err := callString(t, old, server, greet, "x"); err != nil {
		t.Fatal(err)
	}
	if err := server.Identity.SetTrust(rpc.Trust{Own: []rpc.OwnSecret{{Secret: rpctest.Secret(t, 2)}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := callString(t, old, server, greet, "x"); !errors.Is(err, rpc.ErrRefused) || !strings.Contains(err.Error(), "restart the peer with the new secret") {
		t.Errorf("got %v", err)
	}
}
