package gossip

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// network connects in-memory transports and can simulate partitions.
type network struct {
	mu    sync.Mutex
	at    map[string]*memoryTransport
	cut   map[[2]string]bool // drops packets and dials for each {from, to} pair
	pipes map[*pipe]bool
}

func newNetwork() *network {
	return &network{at: map[string]*memoryTransport{}, cut: map[[2]string]bool{}, pipes: map[*pipe]bool{}}
}

// memoryTransport implements memberlist.Transport. Its queues are buffered like those of a socket.
type memoryTransport struct {
	net     *network
	address string
	packets chan *memberlist.Packet
	streams chan net.Conn
}

func (n *network) open(host string) *memoryTransport {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := &memoryTransport{net: n, address: host + ":9002", packets: make(chan *memberlist.Packet, 256), streams: make(chan net.Conn, 16)}
	n.at[p.address] = p
	return p
}

// block cuts or restores the link from one host to another.
func (n *network) block(from, to string, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[[2]string{from + ":9002", to + ":9002"}] = cut
	for p := range n.pipes {
		if n.cut[[2]string{p.from, p.to}] || n.cut[[2]string{p.to, p.from}] {
			delete(n.pipes, p)
			p.Conn.Close()
		}
	}
}

// partition cuts or restores all links between two groups of hosts.
func (n *network) partition(a, b []string, cut bool) {
	for _, x := range a {
		for _, y := range b {
			n.block(x, y, cut)
			n.block(y, x, cut)
		}
	}
}

// isolate cuts or restores all links of a host, as if its process were paused.
func (n *network) isolate(host string, cut bool) {
	n.mu.Lock()
	var others []string
	for a := range n.at {
		if h, _, _ := net.SplitHostPort(a); h != host {
			others = append(others, h)
		}
	}
	n.mu.Unlock()
	n.partition([]string{host}, others, cut)
}

func (n *network) route(from, to string) (*memoryTransport, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p, ok := n.at[to]
	return p, ok && !n.cut[[2]string{from, to}]
}

type memoryAddr string

func (a memoryAddr) Network() string { return "memory" }
func (a memoryAddr) String() string  { return string(a) }

func (m *memoryTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	host, _, err := net.SplitHostPort(m.address)
	return net.ParseIP(host), 9002, err
}

func (m *memoryTransport) WriteTo(b []byte, to string) (time.Time, error) {
	now := time.Now()
	if dest, ok := m.net.route(m.address, to); ok {
		select {
		case dest.packets <- &memberlist.Packet{Buf: append([]byte(nil), b...), From: memoryAddr(m.address), Timestamp: now}:
		default:
		}
	}
	return now, nil
}

func (m *memoryTransport) PacketCh() <-chan *memberlist.Packet { return m.packets }
func (m *memoryTransport) StreamCh() <-chan net.Conn           { return m.streams }

// pipe is one end of a stream.
type pipe struct {
	net.Conn
	from, to string
}

func (p *pipe) RemoteAddr() net.Addr { return memoryAddr(p.to) }
func (p *pipe) LocalAddr() net.Addr  { return memoryAddr(p.from) }

func (m *memoryTransport) DialTimeout(to string, timeout time.Duration) (net.Conn, error) {
	dest, ok := m.net.route(m.address, to)
	if _, back := m.net.route(to, m.address); !ok || !back {
		time.Sleep(timeout)
		return nil, fmt.Errorf("dial %s: %w", to, errors.New("timeout"))
	}
	x, y := net.Pipe()
	a, b := &pipe{x, m.address, to}, &pipe{y, to, m.address}
	m.net.mu.Lock()
	m.net.pipes[a] = true
	m.net.mu.Unlock()
	select {
	case dest.streams <- b:
		return a, nil
	default:
		return nil, errors.New("connection refused")
	}
}

// Shutdown removes the transport from the network.
func (m *memoryTransport) Shutdown() error {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	if m.net.at[m.address] == m {
		delete(m.net.at, m.address)
	}
	return nil
}

// recordingTransport records all outgoing packets.
type recordingTransport struct {
	*memoryTransport
	seen *logBuffer
}

func (t *recordingTransport) WriteTo(b []byte, to string) (time.Time, error) {
	_, _ = t.seen.Write(b)
	return t.memoryTransport.WriteTo(b, to)
}
