package rpc_test

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/rpctest"
)

// Release 0.1.0 is incompatible with this one. In both directions, this node must report both
// versions and the remedy, and the old node must receive the TLS alert that it logs as a version
// mismatch.
func TestRelease010RejectedWithExplanation(t *testing.T) {
	old := rpctest.New(t, nil)
	old.Identity.MimicRelease010()
	l, err := tls.Listen("tcp", "127.0.0.1:0", old.Identity.TLSConfig("h2", "holdfast-transfer/3"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_, _ = io.Copy(io.Discard, c)
			c.Close()
		}
	}()
	named := func(text string) bool {
		return strings.Contains(text, "runs 0.1.0") && strings.Contains(text, "stop all nodes and restart them")
	}
	node := rpctest.New(t, nil).Serve(t)
	_, unary := callString(t, node, &rpctest.Node{Address: l.Addr().String()}, greet, "x")
	_, stream := exchangeOnce(testContext(t), node, l.Addr().String(), mirror, nil)
	_, channel := node.Pool.Channel(testContext(t), l.Addr().String(), echoChannel)
	for name, err := range map[string]error{"call": unary, "exchange": stream, "channel": channel} {
		if !errors.Is(err, rpc.ErrVersion) || !errors.Is(err, rpc.ErrRefused) || !errors.Is(err, rpc.ErrNotSent) || !named(err.Error()) {
			t.Errorf("%s to an old node: %v", name, err)
		}
	}

	fresh := rpctest.New(t, nil).Serve(t)
	for _, protocol := range []string{"h2", "holdfast-transfer/3"} {
		raw, err := net.Dial("tcp", fresh.Address)
		if err != nil {
			t.Fatal(err)
		}
		err = tls.Client(raw, old.Identity.TLSConfig(protocol)).HandshakeContext(testContext(t))
		if err == nil || !strings.Contains(err.Error(), tls.AlertError(120).Error()) {
			t.Errorf("an old node that offers %s: %v", protocol, err)
		}
		raw.Close()
	}
	waitFor(t, "the log", func() bool { return named(fresh.Log.String()) })
	if n := strings.Count(fresh.Log.String(), "rejected a connection from another node"); n != 1 {
		t.Errorf("%d lines about one peer", n)
	}
}
