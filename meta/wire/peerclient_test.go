package wire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakePeer is the remote end of a peerClient's stream.
type fakePeer struct {
	ctx     context.Context
	respond func(r request) *response // returns nil to send no response
	slow    chan struct{}             // if not nil, Send blocks on it

	mu    sync.Mutex
	seen  []request
	sends int
	out   chan []byte
}

func (p *fakePeer) Send(frame []byte) error {
	if p.slow != nil {
		select {
		case <-p.slow:
		case <-p.ctx.Done():
			return io.EOF
		}
	}
	p.mu.Lock()
	p.sends++
	p.mu.Unlock()
	return decodeRequests(append([]byte(nil), frame...), func(r request) {
		p.mu.Lock()
		p.seen = append(p.seen, r)
		p.mu.Unlock()
		if a := p.respond(r); a != nil {
			a.number, a.group = r.number, r.group
			p.out <- a.append([]byte{frameVersion})
		}
	})
}

func (p *fakePeer) Recv() ([]byte, error) {
	select {
	case f := <-p.out:
		return f, nil
	case <-p.ctx.Done():
		return nil, p.ctx.Err()
	}
}

func newTestClient(t *testing.T, edit func(p *fakePeer)) (*peerClient, *[]*fakePeer) {
	cfg := &Config{Dialer: nopDialer{}, Peers: nopPeers{}}
	if err := cfg.validate(); err != nil {
		t.Fatal(err)
	}
	c := newPeerClient(t.Context(), cfg, &routerCounters{}, "peer")
	var peers []*fakePeer
	c.open = func(ctx context.Context) (callStream, error) {
		p := &fakePeer{ctx: ctx, out: make(chan []byte, 10000), respond: func(request) *response { return &response{} }}
		if edit != nil {
			edit(p)
		}
		peers = append(peers, p)
		return p, nil
	}
	t.Cleanup(func() { c.close(io.EOF) })
	return c, &peers
}

func TestConcurrentRequestsAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{}, 10)
		c, peers := newTestClient(t, func(p *fakePeer) { p.slow = gate })
		var wg sync.WaitGroup
		for i := range 1000 {
			wg.Go(func() {
				a, err := c.do(t.Context(), request{op: opQuery, group: uint32(i)})
				if err != nil || a.group != uint32(i) {
					t.Errorf("request %d: %+v, %v", i, a, err)
				}
			})
		}
		synctest.Wait() // the first request is being written
		for range 3 {
			gate <- struct{}{}
		}
		wg.Wait()
		if p := (*peers)[0]; len(p.seen) != 1000 || p.sends > 3 {
			t.Errorf("%d requests in %d frames", len(p.seen), p.sends)
		}
		c.close(io.EOF)
	})
}

func TestCanceledRequestIsNeverSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{}, 10)
		c, peers := newTestClient(t, func(p *fakePeer) { p.slow = gate })
		go func() { _, _ = c.do(t.Context(), request{op: opPropose, group: 1}) }()
		synctest.Wait() // the first request is being written and blocks later ones
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if _, err := c.do(ctx, request{op: opPropose, group: 2}); !errors.Is(err, errNotSent) || errors.Is(err, errNoResponse) {
			t.Errorf("queued command: got %v, want errNotSent", err)
		}
		gate <- struct{}{}
		gate <- struct{}{}
		if _, err := c.do(t.Context(), request{op: opPropose, group: 3}); err != nil {
			t.Error(err)
		}
		for _, r := range (*peers)[0].seen {
			if r.group == 2 {
				t.Error("a command was sent after it failed with errNotSent")
			}
		}
		c.close(io.EOF)
	})
}

func TestRequestsToSilentNodeTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, peers := newTestClient(t, func(p *fakePeer) { p.respond = func(request) *response { return nil } })
		var wg sync.WaitGroup
		for o, want := range map[op]time.Duration{opQuery: c.cfg.SilenceTimeout, opPropose: c.cfg.AbandonTimeout, opProposeInTerm: c.cfg.SilenceTimeout} {
			wg.Go(func() {
				start := time.Now()
				_, err := c.do(t.Context(), request{op: o})
				if took := time.Since(start); !errors.Is(err, errNoResponse) || took < want || took > want+c.cfg.SilenceTimeout {
					t.Errorf("request %d: %v after %v", o, err, took)
				}
			})
		}
		wg.Wait()
		synctest.Wait() // the watchdog closes the stream after failing the requests
		if !c.isHung(opQuery) || (*peers)[0].ctx.Err() == nil {
			t.Error("the stream of a silent node is kept")
		}
		// Any received frame marks the node as healthy again.
		c.cfg.SilenceTimeout = time.Second
		go func() { _, _ = c.do(t.Context(), request{op: opHints}) }()
		synctest.Wait()
		(*peers)[1].out <- []byte{frameVersion}
		synctest.Wait()
		if c.isHung(opQuery) {
			t.Error("node is still considered hung after it responded")
		}
		c.close(io.EOF)
	})
}

func TestKeepalivesPreventTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newTestClient(t, func(p *fakePeer) {
			p.respond = func(r request) *response {
				go func() {
					for range 20 { // five seconds
						time.Sleep(keepaliveInterval)
						p.out <- keepaliveFrame(r.number)
					}
					a := response{number: r.number}
					p.out <- a.append([]byte{frameVersion})
				}()
				return nil
			}
		})
		if _, err := c.do(t.Context(), request{op: opQuery}); err != nil || c.isHung(opQuery) {
			t.Errorf("request failed despite keepalives: %v", err)
		}
		c.close(io.EOF)
	})
}

// keepaliveFrame returns a keepalive that acknowledges all requests up to number.
func keepaliveFrame(number uint64) []byte {
	a := response{status: statusKeepalive, number: number}
	return a.append([]byte{frameVersion})
}

func TestUnacknowledgedRequestsTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, peers := newTestClient(t, func(p *fakePeer) { p.respond = func(request) *response { return nil } })
		go func() { _, _ = c.do(t.Context(), request{op: opMove}) }() // a long-running request
		synctest.Wait()
		over := make(chan struct{})
		go func() { // keep acknowledging the first request, but no later ones
			tick := time.NewTicker(keepaliveInterval)
			defer tick.Stop()
			for {
				select {
				case <-tick.C:
					(*peers)[0].out <- keepaliveFrame(1)
				case <-over:
					return
				}
			}
		}()
		time.Sleep(10 * c.cfg.SilenceTimeout)
		if c.isHung(opPropose) {
			t.Error("a busy node is considered hung")
		}
		for _, o := range []op{opQuery, opProposeInTerm} {
			start := time.Now()
			_, err := c.do(t.Context(), request{op: o})
			if took := time.Since(start); !errors.Is(err, errNoResponse) || took > c.cfg.SilenceTimeout*3/2 {
				t.Errorf("request %d: %v after %v", o, err, took)
			}
			if !c.isHung(opQuery) {
				t.Error("a node that does not acknowledge requests is not considered hung")
			}
			(*peers)[0].out <- keepaliveFrame(c.lastNumber) // the node receives requests again
			synctest.Wait()
			if c.isHung(opPropose) {
				t.Error("a recovered node is still considered hung")
			}
		}
		start, failed := time.Now(), make(chan error, 2)
		for range 2 {
			go func() {
				_, err := c.do(t.Context(), request{op: opQuery})
				failed <- err
			}()
		}
		synctest.Wait()
		(*peers)[0].out <- keepaliveFrame(c.lastNumber - 1) // acknowledge only one of the two
		if err := errors.Join(<-failed, <-failed); !errors.Is(err, errNoResponse) || time.Since(start) > c.cfg.SilenceTimeout*3/2 {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		close(over)
		c.close(io.EOF)
		synctest.Wait()
	})
}

func TestBlockedWriteTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{}, 1)
		c, _ := newTestClient(t, func(p *fakePeer) { p.slow = gate })
		c.cfg.stallTimeout, c.cfg.AbandonTimeout = time.Hour, time.Hour
		gate <- struct{}{}
		if _, err := c.do(t.Context(), request{op: opHints}); err != nil { // opens the stream
			t.Fatal(err)
		}
		for range 3 {
			start := time.Now()
			_, err := c.do(t.Context(), request{op: opProposeInTerm})
			if took := time.Since(start); err == nil || took > c.cfg.SilenceTimeout*3/2 {
				t.Errorf("%v after %v", err, took)
			}
		}
		c.close(io.EOF)
	})
}

func TestBrokenStreamFailsRequestsAndReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, peers := newTestClient(t, func(p *fakePeer) {
			p.respond = func(r request) *response {
				if r.op == opPropose {
					p.out <- []byte{99} // a frame with an unknown version
					return nil
				}
				return &response{}
			}
		})
		if _, err := c.do(t.Context(), request{op: opPropose}); !errors.Is(err, errNoResponse) {
			t.Errorf("%v", err)
		}
		if _, err := c.do(t.Context(), request{op: opQuery}); err != nil || len(*peers) != 2 {
			t.Errorf("after it: %v, %d streams", err, len(*peers))
		}
		c.close(io.EOF)
	})
}

func TestTooManyRequestsAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newTestClient(t, func(p *fakePeer) { p.respond = func(request) *response { return nil } })
		c.cfg.maxCalls = 5
		refused := make(chan error, 10)
		for range 8 {
			go func() {
				_, err := c.do(t.Context(), request{op: opPropose})
				refused <- err
			}()
		}
		synctest.Wait()
		if n := len(refused); n != 3 {
			t.Errorf("%d refused: %s", n, fmt.Sprint(<-refused))
		}
		c.close(io.EOF)
		synctest.Wait()
	})
}
