package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"holdfast/internal/rpc"
)

// Network is an in-memory network of hosts, identified by IP address. Each direction of a link can
// be cut, filtered or delayed separately.
type Network struct {
	mu        sync.Mutex
	rand      *rand.Rand
	listeners map[string]*listener // by address
	packets   map[string]*Transport
	conns     map[*conn]bool
	cut       map[link]bool
	filters   map[link]Filter
	delay     map[link]time.Duration
	writes    map[link]int // number of stream writes so far
	loss      float64      // packet loss rate
	port      int          // source port counter
}

type link struct{ from, to string } // host IP addresses

const (
	// latency is the minimum transit time, and jitter is the maximum random delay added to it.
	latency, jitter = 50 * time.Microsecond, 200 * time.Microsecond
	// dialTimeout is how long Dial waits for an unreachable host.
	dialTimeout = 3 * time.Second
)

// NewNetwork returns an empty network that uses r as its source of randomness.
func NewNetwork(r *rand.Rand) *Network {
	return &Network{
		rand: r, listeners: map[string]*listener{}, packets: map[string]*Transport{}, conns: map[*conn]bool{},
		cut: map[link]bool{}, filters: map[link]Filter{}, delay: map[link]time.Duration{}, writes: map[link]int{}, port: 20_000,
	}
}

// SetLinkCut cuts or restores the link from one host to another. Data in flight is delivered once
// the link is restored, as if TCP had retransmitted it. Unlike with DropAll, established
// connections still deliver data in the opposite direction.
func (n *Network) SetLinkCut(from, to string, cut bool) {
	n.updateLinks(func() { n.cut[link{from, to}] = cut })
}

// SetDelay sets the extra delay for all traffic from one host to another.
func (n *Network) SetDelay(from, to string, d time.Duration) {
	n.updateLinks(func() { n.delay[link{from, to}] = d })
}

// SetPacketLoss sets the fraction of packets that are dropped. The same fraction of packets is
// duplicated. Streams are not affected.
func (n *Network) SetPacketLoss(rate float64) {
	n.updateLinks(func() { n.loss = rate })
}

// WriteCount returns the number of stream writes from one host to another.
func (n *Network) WriteCount(from, to string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.writes[link{from, to}]
}

func (n *Network) updateLinks(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	for c := range n.conns {
		c.in.signal()
	}
}

// Host gives one simulated process access to the network. It is usable until Crash is called.
type Host struct {
	net     *Network
	ip      string
	mu      sync.Mutex
	crashed bool
}

// Host returns a handle for a new process on the host with the given IP address.
func (n *Network) Host(ip string) *Host { return &Host{net: n, ip: ip} }

// Crash simulates a crash of the process. The process's connections are reset, and any traffic that
// it sends later is discarded.
func (h *Host) Crash() {
	h.mu.Lock()
	h.crashed = true
	h.mu.Unlock()
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for address, l := range n.listeners {
		if l.host == h {
			delete(n.listeners, address)
			l.close()
		}
	}
	for address, t := range n.packets {
		if t.host == h {
			delete(n.packets, address)
		}
	}
	for c := range n.conns {
		if c.host == h {
			c.in.closeWithError(net.ErrClosed)
			c.out.closeWithError(syscall.ECONNRESET)
			delete(n.conns, c)
		}
	}
}

func (h *Host) isCrashed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.crashed
}

// Listen is like net.Listen for TCP.
func (h *Host) Listen(address string) (net.Listener, error) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[address] != nil || h.isCrashed() {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: addr(address), Err: syscall.EADDRINUSE}
	}
	l := &listener{host: h, address: address, ready: make(chan net.Conn, 128), done: make(chan struct{})}
	n.listeners[address] = l
	return l, nil
}

// Dial is like net.Dial for TCP. It times out if the host is cut off, and returns ECONNREFUSED if
// nothing is listening. It honors rpc.SegmentLimit.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	fault := func(err error) error { return &net.OpError{Op: "dial", Net: "tcp", Addr: addr(address), Err: err} }
	to, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fault(err)
	}
	forward, back := link{h.ip, to}, link{to, h.ip}
	n := h.net
	n.mu.Lock()
	silent, l := n.cut[forward] || n.cut[back] || n.blocksConnections(forward) || h.isCrashed(), n.listeners[address]
	delay := n.transitTime(forward) + n.transitTime(back) + n.timeoutDelay(forward, synTimeout) + n.timeoutDelay(back, synTimeout)
	n.mu.Unlock()
	if silent || delay > dialTimeout {
		delay = dialTimeout
	}
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, fault(ctx.Err())
	}
	switch {
	case silent || delay == dialTimeout:
		return nil, fault(os.ErrDeadlineExceeded)
	case l == nil:
		return nil, fault(syscall.ECONNREFUSED)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if h.isCrashed() || n.listeners[address] != l {
		return nil, fault(syscall.ECONNREFUSED)
	}
	n.port++
	own := fmt.Sprintf("%s:%d", h.ip, 20_000+n.port%40_000)
	p := path{dialed: forward, segmentSize: cmp.Or(rpc.SegmentLimit(ctx), defaultSegmentSize)}
	a, b := newPipe(n, forward, p), newPipe(n, back, p)
	near, far := &conn{host: h, local: own, remote: address, in: b, out: a}, &conn{host: l.host, local: address, remote: own, in: a, out: b}
	select {
	case l.ready <- far:
	default:
		return nil, fault(syscall.ECONNREFUSED)
	}
	n.conns[near], n.conns[far] = true, true
	return near, nil
}

// transitTime returns a random transit time for a message on the link. n.mu must be held.
func (n *Network) transitTime(route link) time.Duration {
	if route.from == route.to {
		return latency
	}
	return latency + n.delay[route] + time.Duration(n.rand.Int64N(int64(jitter)))
}

type addr string

func (a addr) Network() string { return "tcp" }
func (a addr) String() string  { return string(a) }

type listener struct {
	host    *Host
	address string
	ready   chan net.Conn
	done    chan struct{}
	once    sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.done:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-l.ready:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *listener) close() { l.once.Do(func() { close(l.done) }) }

func (l *listener) Close() error {
	n := l.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[l.address] == l {
		delete(n.listeners, l.address)
	}
	l.close()
	for { // reset connections that were never accepted
		select {
		case c := <-l.ready:
			far := c.(*conn)
			far.out.closeWithError(syscall.ECONNRESET)
			far.in.closeWithError(net.ErrClosed)
			delete(n.conns, far)
		default:
			return nil
		}
	}
}

func (l *listener) Addr() net.Addr { return addr(l.address) }
