package sim

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// Transport is a simulated memberlist transport. Its packets can be lost, delayed or duplicated.
type Transport struct {
	host     *Host
	address  string
	listener net.Listener
	packets  chan *memberlist.Packet
	streams  chan net.Conn
}

var _ memberlist.Transport = (*Transport)(nil)

// Gossip returns a transport that listens on the given address of the host.
func (h *Host) Gossip(address string) (*Transport, error) {
	l, err := h.Listen(address)
	if err != nil {
		return nil, err
	}
	// The packet channel is buffered, like a real socket.
	t := &Transport{host: h, address: address, listener: l, packets: make(chan *memberlist.Packet, 256), streams: make(chan net.Conn)}
	h.net.mu.Lock()
	h.net.packets[address] = t
	h.net.mu.Unlock()
	go t.accept()
	return t, nil
}

func (t *Transport) accept() {
	for {
		c, err := t.listener.Accept()
		if err != nil {
			return
		}
		select {
		case t.streams <- c:
		case <-time.After(dialTimeout): // memberlist has shut down
			c.Close()
		}
	}
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *Transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	a, err := net.ResolveTCPAddr("tcp", t.address)
	if err != nil {
		return nil, 0, err
	}
	return a.IP, a.Port, nil
}

// WriteTo implements memberlist.Transport.
func (t *Transport) WriteTo(b []byte, address string) (time.Time, error) {
	now, n := time.Now(), t.host.net
	if t.host.isCrashed() {
		return now, nil
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return now, err
	}
	w := link{t.host.ip, host}
	n.mu.Lock()
	defer n.mu.Unlock()
	times := 1
	switch chance := n.rand.Float64(); {
	case n.cut[w] || chance < n.loss || n.dropsDatagram(w, len(b)):
		times = 0
	case chance < 2*n.loss:
		times = 2
	}
	for range times {
		p := &memberlist.Packet{Buf: append([]byte(nil), b...), From: addr(t.address)}
		time.AfterFunc(n.transitTime(w), func() { n.deliver(p, address) })
	}
	return now, nil
}

func (n *Network) deliver(p *memberlist.Packet, address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if t := n.packets[address]; t != nil {
		p.Timestamp = time.Now()
		select {
		case t.packets <- p:
		default:
		}
	}
}

// PacketCh implements memberlist.Transport.
func (t *Transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *Transport) StreamCh() <-chan net.Conn { return t.streams }

// DialTimeout implements memberlist.Transport.
func (t *Transport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return t.host.Dial(ctx, address)
}

// Shutdown implements memberlist.Transport.
func (t *Transport) Shutdown() error {
	n := t.host.net
	n.mu.Lock()
	if n.packets[t.address] == t {
		delete(n.packets, t.address)
	}
	n.mu.Unlock()
	return t.listener.Close()
}
