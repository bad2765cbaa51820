package roster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

type fakeConn chan struct{}

func (c fakeConn) Close() error          { close(c); return nil }
func (c fakeConn) Done() <-chan struct{} { return c }

// network maps each address to the process that responds there.
type network map[string]*Roster

// start starts a process of the node whose ID is the first letter of address.
func (n network) start(t *testing.T, address string) *Roster {
	r, err := New(Config{
		Self: Process{ID: address, Node: address[:1], Address: address, Storage: true}, IsJoinAddress: func(string) bool { return false },
		Probe: func(_ context.Context, address string) (Greeting, error) {
			if n[address] == nil {
				return Greeting{}, context.DeadlineExceeded
			}
			return n[address].Greeting("cluster"), nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	n[address] = r
	return r
}

// connect runs a handshake, and returns the server's end of the connection.
func connect(t *testing.T, client, server *Roster, introduced bool) (fakeConn, error) {
	out := Handshake{Own: client.Greeting("cluster"), Peer: server.Greeting("cluster")}
	out.Own.Introduced = introduced
	in, conn := Handshake{Own: out.Peer, Peer: out.Own, Inbound: true}, make(fakeConn)
	if err := errors.Join(server.Check(t.Context(), in), client.Check(t.Context(), out)); err != nil {
		return nil, err
	}
	return conn, errors.Join(server.Admit(t.Context(), in, conn), client.Admit(t.Context(), out, make(fakeConn)))
}

func join(t *testing.T, client, server *Roster, want error) fakeConn {
	t.Helper()
	conn, err := connect(t, client, server, true)
	if !errors.Is(err, want) {
		t.Fatalf("%s joins %s: got %v, want %v", client.cfg.Self, server.cfg.Self, err, want)
	}
	return conn
}

func TestUnrelatedPeerIsReportedOnlyAfterGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := network{}
		a, b := n.start(t, "a1"), n.start(t, "b1")
		for _, reports := range []int{0, 0, 1} {
			if _, err := connect(t, b, a, false); !errors.Is(err, errUnrelated) || len(a.Rejected()) != reports {
				t.Fatalf("got %v and %q, want a rejection and %d reports", err, a.Rejected(), reports)
			}
			time.Sleep(unrelatedGracePeriod / 2)
		}
		if join(t, b, a, nil); len(a.Rejected()) > 0 {
			t.Errorf("an admitted peer is reported: %q", a.Rejected())
		}
	})
}

func TestReplacedProcessIsDisconnectedAndStaysRejected(t *testing.T) {
	n := network{}
	a, hung, moved := n.start(t, "a1"), n.start(t, "b1"), n.start(t, "b2")
	conn := join(t, hung, a, nil)
	hung.SetReady()
	delete(n, "b1")
	if join(t, moved, a, nil); !isClosed(conn) {
		t.Error("the connection of the replaced process is open")
	}
	moved.SetReady()
	join(t, hung, a, ErrCopy)
	delete(n, "b2")
	join(t, hung, a, ErrCopy)
	delete(n, "a1")
	join(t, hung, n.start(t, "a2"), ErrCopy) // a restarted peer knows nothing of the replacement
}

func TestMixedJoinListDoesNotMergeCopies(t *testing.T) {
	n := network{}
	b, c, bridge := n.start(t, "b1"), n.start(t, "c2"), n.start(t, "d1")
	join(t, b, n.start(t, "a1"), nil)
	join(t, c, n.start(t, "a2"), nil)
	join(t, bridge, b, nil)
	join(t, bridge, c, ErrCopy)
}

func TestOnlyLaterProcessWithdraws(t *testing.T) {
	n := network{}
	first, second := n.start(t, "a1"), n.start(t, "a2")
	join(t, first, second, ErrCopy)
	if second.Withdrawn() != nil {
		t.Error("the --join list of another process caused a withdrawal")
	}
	join(t, second, first, ErrCopy)
	if first.Withdrawn() != nil || second.Withdrawn() == nil {
		t.Errorf("first: %v; second: %v", first.Withdrawn(), second.Withdrawn())
	}
}

func TestStartingNodeDoesNotJoinCopyThatDialsFirst(t *testing.T) {
	n := network{}
	original, drill, starting := n.start(t, "a1"), n.start(t, "a2"), n.start(t, "b1")
	original.SetReady()
	drill.SetReady()
	starting.cfg.GreetJoinList = func(context.Context) { join(t, starting, original, nil) }
	join(t, drill, starting, ErrCopy)
	join(t, original, starting, nil)
}

// peerTimeout is the default timeout of package rpc for a probe and for a dial.
const peerTimeout = 3 * time.Second

// dialFrom runs the server's side of a handshake from a source IP address. An abandoned handshake has
// timed out on the client before the server checks it.
func dialFrom(t *testing.T, client, server *Roster, source string, abandoned bool) error {
	nonce, done := client.StartDial()
	defer done()
	h := Handshake{Own: server.Greeting("cluster"), Peer: client.Greeting("cluster"), Inbound: true, Source: source}
	if h.Peer.Nonce = nonce; abandoned {
		done()
	}
	err := server.Check(t.Context(), h)
	if err != nil && !abandoned {
		err = server.Reject(h, err)
	}
	return err
}

// dropProbes makes the probes of r time out until restore is called.
func dropProbes(r *Roster) (restore func()) {
	probe := r.cfg.Probe
	r.cfg.Probe = func(ctx context.Context, _ string) (Greeting, error) {
		ctx, cancel := context.WithTimeout(ctx, peerTimeout)
		defer cancel()
		<-ctx.Done()
		return Greeting{}, ctx.Err()
	}
	return func() { r.cfg.Probe = probe }
}

func TestCloneWithSameProcessIDIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := network{}
		a, clone, original := n.start(t, "a1"), n.start(t, "b1"), n.start(t, "b1")
		conn := join(t, original, a, nil)
		dial := func(r *Roster, source string, want error) {
			t.Helper()
			r.SetReady()
			if err := dialFrom(t, r, a, source, false); !errors.Is(err, want) {
				t.Errorf("from %s: got %v, want %v", source, err, want)
			}
		}
		dial(original, "192.0.2.1", nil)
		dial(clone, "192.0.2.2", ErrCopy)
		dial(clone, "192.0.2.5", ErrCopy)
		dial(original, "192.0.2.5", nil) // both are behind one NAT
		dial(clone, "192.0.2.5", ErrCopy)
		dial(original, "192.0.2.3", nil) // a second interface
		restore := dropProbes(a)
		dial(original, "192.0.2.1", nil)
		dial(clone, "192.0.2.2", ErrCopy)
		dial(clone, "192.0.2.4", nil)
		if restore(); isClosed(conn) || len(a.Rejected()) != 1 {
			t.Errorf("closed: %t; reports: %q", isClosed(conn), a.Rejected())
		}
		time.Sleep(failedProbeTTL)
		if dial(clone, "192.0.2.4", ErrCopy); !isClosed(conn) {
			t.Error("the connections that the clone may have opened are not closed")
		}
	})
}

func TestCloneBehindNATOfOriginalIsRejected(t *testing.T) {
	for _, source := range []string{"192.0.2.1", "b"} { // the second is also the advertised host
		n := network{}
		a, clone, original := n.start(t, "a1"), n.start(t, "b:1"), n.start(t, "b:1")
		join(t, original, a, nil)
		for _, r := range []*Roster{original, clone, original} {
			r.SetReady()
			if err := dialFrom(t, r, a, source, false); errors.Is(err, ErrCopy) != (r == clone) {
				t.Errorf("from %s: the dialer is the clone: %t; got %v", source, r == clone, err)
			}
		}
	}
}

func TestAbandonedHandshakeDoesNotMakePeerAClone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := network{}
		a, b := n.start(t, "a1"), n.start(t, "b1")
		conn := join(t, b, a, nil)
		b.SetReady()
		for range 2 {
			if err := dialFrom(t, b, a, "192.0.2.1", true); errors.Is(err, ErrCopy) || len(a.Rejected()) > 0 || isClosed(conn) {
				t.Errorf("got %v and %q; closed: %t", err, a.Rejected(), isClosed(conn))
			}
			restore := dropProbes(a)
			if err := dialFrom(t, b, a, "192.0.2.1", false); err != nil {
				t.Error(err)
			}
			restore()
			time.Sleep(failedProbeTTL)
		}
	})
}

func TestDroppedProbesDoNotTimeOutDialsThroughNAT(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := network{}
		a, b := n.start(t, "a1"), n.start(t, "b1")
		join(t, b, a, nil)
		dropProbes(a)
		for i := range 6 {
			if i == 2 {
				b.SetReady()
			}
			start := time.Now()
			if err := dialFrom(t, b, a, fmt.Sprint("192.0.2.", i%2), false); err != nil || time.Since(start) >= peerTimeout {
				t.Errorf("dial %d: got %v after %s", i, err, time.Since(start))
			}
			time.Sleep(failedProbeTTL)
		}
	})
}

func TestOnlyLostConnectionsCountAsReconnects(t *testing.T) {
	n := network{}
	a, b := n.start(t, "a1"), n.start(t, "b1")
	h, greeting := Handshake{Own: a.Greeting("cluster"), Peer: b.Greeting("cluster"), Inbound: true}, make(fakeConn)
	h.Peer.Introduced, h.Peer.GreetOnly = true, true
	if err := errors.Join(a.Admit(t.Context(), h, greeting), greeting.Close()); err != nil {
		t.Fatal(err)
	}
	oldest := join(t, b, a, nil)
	_ = join(t, b, a, nil).Close()
	join(t, b, a, nil)
	_ = oldest.Close()
	join(t, n.start(t, "c1"), a, nil)
	before := a.Reconnects()
	if join(t, b, a, nil); before != 0 || a.Reconnects() != 1 {
		t.Errorf("counted %d and then %d reconnects, want 0 and 1", before, a.Reconnects())
	}
}

func FuzzParseGreeting(f *testing.F) {
	f.Add([]byte(`{"self":{"id":"1","node":"a"},"cluster":"c","holders":[{"id":"2","node":"b"}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		g, err := ParseGreeting(b)
		if err != nil {
			return
		}
		r := network{}.start(t, "a1")
		_ = r.Check(t.Context(), Handshake{Own: r.Greeting("c"), Peer: g})
		if !json.Valid(b) || g.Self.ID == "" {
			t.Errorf("accepted %q", b)
		}
	})
}
