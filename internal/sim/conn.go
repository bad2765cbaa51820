package sim

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// conn is one end of a simulated TCP connection.
type conn struct {
	host          *Host
	local, remote string
	in, out       *flow
}

var _ net.Conn = (*conn)(nil)

func (c *conn) Read(p []byte) (int, error) { return c.in.read(p) }

func (c *conn) Write(p []byte) (int, error) {
	if c.host.gone() {
		return 0, net.ErrClosed
	}
	return c.out.write(p)
}

func (c *conn) Close() error {
	n := c.host.net
	n.mu.Lock()
	delete(n.conns, c)
	n.mu.Unlock()
	c.out.end(io.EOF)
	c.in.end(net.ErrClosed)
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return addr(c.local) }
func (c *conn) RemoteAddr() net.Addr { return addr(c.remote) }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetWriteDeadline(t)
	return c.SetReadDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.mu.Lock()
	c.in.deadline = t
	c.in.mu.Unlock()
	c.in.signal()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.writeBy = t
	return nil
}

// pipe is one direction of a connection. Writes never block, because a goroutine that blocks while
// holding a lock would stop the synctest clock.
type flow struct {
	net *Network
	way way

	mu       sync.Mutex
	parts    []part
	last     time.Time // arrival time of the last write
	ended    error     // returned to the reader after all segments
	closed   bool      // closed by the reader
	deadline time.Time
	writeBy  time.Time
	changed  chan struct{} // closed and replaced on every change
}

type part struct {
	at   time.Time
	data []byte
}

func newFlow(n *Network, w way) *flow {
	return &flow{net: n, way: w, changed: make(chan struct{})}
}

func (f *flow) signal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wake()
}

func (f *flow) wake() {
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *flow) write(p []byte) (int, error) {
	f.net.mu.Lock()
	takes := f.net.takes(f.way)
	f.net.writes[f.way]++
	f.net.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	switch {
	case f.ended != nil:
		return 0, net.ErrClosed
	case !f.writeBy.IsZero() && !now.Before(f.writeBy):
		return 0, os.ErrDeadlineExceeded
	case f.closed: // only reads report this: gRPC spins if writes fail while reads succeed
		return len(p), nil
	}
	if at := now.Add(takes); at.After(f.last) {
		f.last = at
	}
	f.parts = append(f.parts, part{f.last, append([]byte(nil), p...)})
	f.wake()
	return len(p), nil
}

// closeWithError closes the pipe. net.ErrClosed closes the reading end and discards unread data.
// Any other error closes the writing end.
func (f *flow) end(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == net.ErrClosed {
		f.closed, f.parts = true, nil
	} else if f.ended == nil {
		f.ended = err
	}
	f.wake()
}

func (f *flow) read(p []byte) (int, error) {
	for {
		cut := f.net.isCut(f.way)
		f.mu.Lock()
		now, wait := time.Now(), time.Duration(-1)
		switch {
		case f.closed:
			f.mu.Unlock()
			return 0, net.ErrClosed
		case !f.deadline.IsZero() && !now.Before(f.deadline):
			f.mu.Unlock()
			return 0, os.ErrDeadlineExceeded
		case cut:
		case len(f.parts) == 0 && f.ended != nil:
			defer f.mu.Unlock()
			return 0, f.ended
		case len(f.parts) > 0 && !now.Before(f.parts[0].at):
			defer f.mu.Unlock()
			return f.take(p, now), nil
		case len(f.parts) > 0:
			wait = f.parts[0].at.Sub(now)
		}
		if !f.deadline.IsZero() && (wait < 0 || f.deadline.Sub(now) < wait) {
			wait = f.deadline.Sub(now)
		}
		changed := f.changed
		f.mu.Unlock()
		if wait < 0 {
			<-changed
			continue
		}
		timer := time.NewTimer(wait)
		select {
		case <-changed:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// readArrived copies the data that has arrived by now into p. f.mu must be held.
func (f *flow) take(p []byte, now time.Time) (n int) {
	for n < len(p) && len(f.parts) > 0 && !now.Before(f.parts[0].at) {
		m := copy(p[n:], f.parts[0].data)
		n += m
		if f.parts[0].data = f.parts[0].data[m:]; len(f.parts[0].data) == 0 {
			f.parts = f.parts[1:]
		}
	}
	return n
}
