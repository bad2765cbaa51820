package servertest

import (
	"fmt"
	"net"
	"sync"
	"syscall"
	"testing"
)

// Listen opens a loopback port for the fixture's server and returns its address, for use as
// Config.Address or Config.Network.Peer. The port stays open until the test ends. Other nodes can
// therefore be given the address in advance, and no other process can take the port during a
// restart. While the server is not listening, new connections are closed immediately.
func (f *Fixture) Listen(t *testing.T) string {
	t.Helper()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &port{socket: socket}
	var accepting sync.WaitGroup
	accepting.Go(p.forward)
	t.Cleanup(func() {
		socket.Close()
		accepting.Wait()
	})

	own, next := socket.Addr().String(), f.Config.Sockets.Listen
	f.Config.Sockets.Listen = func(address string) (net.Listener, error) {
		switch {
		case address == own:
			return p.listen()
		case next != nil:
			return next(address)
		}
		return net.Listen("tcp", address)
	}
	return own
}

// port is an open socket that successive servers listen on, one at a time.
type port struct {
	socket net.Listener

	mu      sync.Mutex
	current *portListener // nil while no server is listening
}

func (p *port) listen() (net.Listener, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current != nil {
		return nil, fmt.Errorf("listen on %s: %w", p.socket.Addr(), syscall.EADDRINUSE)
	}
	p.current = &portListener{port: p, conns: make(chan net.Conn), closed: make(chan struct{})}
	return p.current, nil
}

// forward passes each connection to the current listener until the socket is closed.
func (p *port) forward() {
	for {
		conn, err := p.socket.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		l := p.current
		p.mu.Unlock()
		if l == nil {
			conn.Close()
			continue
		}
		select {
		case l.conns <- conn:
		case <-l.closed:
			conn.Close()
		}
	}
}

// portListener is one server's net.Listener for a port. Closing it leaves the port open.
type portListener struct {
	port   *port
	conns  chan net.Conn
	closed chan struct{}
}

func (l *portListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *portListener) Close() error {
	l.port.mu.Lock()
	defer l.port.mu.Unlock()
	if l.port.current != l {
		return net.ErrClosed
	}
	l.port.current = nil
	close(l.closed)
	return nil
}

func (l *portListener) Addr() net.Addr { return l.port.socket.Addr() }
