package rpctest

import (
	"bytes"
	"net"
	"sync"
	"testing"
)

// Proxy is a TCP proxy that counts traffic and injects network faults.
type Proxy struct {
	Address string

	mu       sync.Mutex
	to       string
	flow     sync.Cond
	seen     *bytes.Buffer // nil until Record
	moved    int64
	accepted int // total connections accepted
	open     int // active forwarding goroutines, two per connection
	conns    []net.Conn
	paused   bool
	closed   bool
}

// NewProxy returns a proxy that listens on loopback and forwards all connections to the target
// address.
func NewProxy(t testing.TB, target string) *Proxy {
	t.Helper()
	l := Listen(t)
	p := &Proxy{Address: l.Addr().String(), to: target}
	p.flow.L = &p.mu
	var all sync.WaitGroup
	all.Go(func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := Dial(t, p.target())
			if err != nil {
				near.Close()
				continue
			}
			if !p.trackConns(near, far) {
				return
			}
			all.Go(func() { p.forward(near, far) })
			all.Go(func() { p.forward(far, near) })
		}
	})
	t.Cleanup(func() {
		p.mu.Lock()
		p.closed, p.paused = true, false
		p.flow.Broadcast()
		p.mu.Unlock()
		l.Close()
		p.DropConnections()
		all.Wait()
	})
	return p
}

// SetTarget forwards future connections to a different address.
func (p *Proxy) SetTarget(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.to = target
}

func (p *Proxy) target() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.to
}

func (p *Proxy) trackConns(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = append(p.conns, conns...)
	p.accepted++
	p.open += 2
	if p.closed {
		for _, c := range conns {
			c.Close()
		}
	}
	return !p.closed
}

func (p *Proxy) forward(src, dst net.Conn) {
	defer func() {
		src.Close()
		dst.Close()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.open--
	}()
	buf := make([]byte, 64<<10)
	for {
		n, err := src.Read(buf)
		if err != nil {
			return
		}
		p.mu.Lock()
		for p.paused {
			p.flow.Wait()
		}
		if p.seen != nil {
			p.seen.Write(buf[:n])
		}
		p.moved += int64(n)
		p.mu.Unlock()
		if _, err := dst.Write(buf[:n]); err != nil {
			return
		}
	}
}

// SetPaused stops or resumes all traffic without closing connections. This simulates a suspended
// peer or packet loss.
func (p *Proxy) SetPaused(paused bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paused = paused
	p.flow.Broadcast()
}

// DropConnections closes all current connections. New ones are still accepted.
func (p *Proxy) DropConnections() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

// Record starts capturing traffic. Call Recorded to get the captured bytes. Use Record only for
// small amounts of traffic, because memory use is several times higher under the race detector.
func (p *Proxy) Record() *Proxy {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen = &bytes.Buffer{}
	return p
}

// Recorded returns the traffic in both directions since Record was called.
func (p *Proxy) Recorded() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	return bytes.Clone(p.seen.Bytes())
}

// Accepted returns the total number of connections accepted.
func (p *Proxy) Accepted() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted
}

// OpenConns returns the number of open connections.
func (p *Proxy) OpenConns() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return (p.open + 1) / 2
}

// BytesForwarded returns the total number of bytes forwarded.
func (p *Proxy) BytesForwarded() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.moved
}

// ListenSilent starts a loopback listener that accepts connections but never responds, and returns
// its address.
func ListenSilent(t testing.TB) string {
	t.Helper()
	l := Listen(t)
	var (
		all   sync.WaitGroup
		conns []net.Conn
	)
	all.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			conns = append(conns, c)
		}
	})
	t.Cleanup(func() {
		l.Close()
		all.Wait()
		for _, c := range conns {
			c.Close()
		}
	})
	return l.Addr().String()
}
