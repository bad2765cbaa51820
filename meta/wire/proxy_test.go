package wire_test

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"holdfast/internal/testsupport/rpctest"
)

// proxy is a link between two nodes that can silently drop all traffic in either direction.
type proxy struct {
	address  string
	listener net.Listener
	target   atomic.Pointer[string]
	mute     [2]atomic.Bool // to the target, and from it

	mu     sync.Mutex
	conns  map[net.Conn]bool
	closed bool
	work   sync.WaitGroup
}

func newProxy(t testing.TB, target string) *proxy {
	t.Helper()
	l := rpctest.Listen(t)
	p := &proxy{address: l.Addr().String(), listener: l, conns: map[net.Conn]bool{}}
	p.target.Store(&target)
	p.work.Go(func() { p.accept(t) })
	t.Cleanup(p.close)
	return p
}

func (p *proxy) accept(t testing.TB) {
	for {
		in, err := p.listener.Accept()
		if err != nil {
			return
		}
		out, err := rpctest.Dial(t, *p.target.Load())
		if err != nil || !p.track(in, out) {
			in.Close()
			continue
		}
		p.work.Go(func() { p.copy(out, in, 0) })
		p.work.Go(func() { p.copy(in, out, 1) })
	}
}

func (p *proxy) track(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range conns {
		if p.closed {
			c.Close()
		}
		p.conns[c] = true
	}
	return !p.closed
}

func (p *proxy) copy(to, from net.Conn, direction int) {
	defer to.Close()
	defer from.Close()
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		if p.mute[direction].Load() {
			continue
		}
		if _, err := to.Write(buf[:n]); err != nil {
			return
		}
	}
}

// reset closes all connections, because a stream cannot recover from dropped bytes.
func (p *proxy) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		c.Close()
		delete(p.conns, c)
	}
}

func (p *proxy) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.listener.Close()
	p.reset()
	p.work.Wait()
}
