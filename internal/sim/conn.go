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
	in, out       *pipe
}

var _ net.Conn = (*conn)(nil)

func (c *conn) Read(p []byte) (int, error) { return c.in.read(p) }

func (c *conn) Write(p []byte) (int, error) {
	if c.host.isCrashed() {
		return 0, net.ErrClosed
	}
	return c.out.write(p)
}

func (c *conn) Close() error {
	n := c.host.net
	n.mu.Lock()
	delete(n.conns, c)
	n.mu.Unlock()
	c.out.closeWithError(io.EOF)
	c.in.closeWithError(net.ErrClosed)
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
	c.in.readDeadline = t
	c.in.mu.Unlock()
	c.in.signal()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.writeDeadline = t
	return nil
}

// pipe is one direction of a connection. Writes never block, because a goroutine that blocks while
// holding a lock would stop the synctest clock.
type pipe struct {
	net  *Network
	link link

	mu            sync.Mutex
	segments      []segment
	lastArrival   time.Time // arrival time of the last write
	endErr        error     // returned to the reader after all segments
	closed        bool      // closed by the reader
	readDeadline  time.Time
	writeDeadline time.Time
	changed       chan struct{} // closed and replaced on every change
}

type segment struct {
	arrival time.Time
	data    []byte
}

func newPipe(n *Network, w link) *pipe {
	return &pipe{net: n, link: w, changed: make(chan struct{})}
}

func (f *pipe) signal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.signalLocked()
}

func (f *pipe) signalLocked() {
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *pipe) write(p []byte) (int, error) {
	f.net.mu.Lock()
	delay := f.net.transitTime(f.link)
	f.net.writes[f.link]++
	f.net.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	switch {
	case f.endErr != nil:
		return 0, net.ErrClosed
	case !f.writeDeadline.IsZero() && !now.Before(f.writeDeadline):
		return 0, os.ErrDeadlineExceeded
	case f.closed: // Discard the data, and let only reads fail. gRPC busy-loops if writes fail while reads succeed.
		return len(p), nil
	}
	if at := now.Add(delay); at.After(f.lastArrival) {
		f.lastArrival = at
	}
	f.segments = append(f.segments, segment{f.lastArrival, append([]byte(nil), p...)})
	f.signalLocked()
	return len(p), nil
}

// closeWithError closes one end of the pipe. If err is net.ErrClosed, it closes the reading end and
// discards unread data. For any other error, it closes the writing end.
func (f *pipe) closeWithError(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == net.ErrClosed {
		f.closed, f.segments = true, nil
	} else if f.endErr == nil {
		f.endErr = err
	}
	f.signalLocked()
}

func (f *pipe) read(p []byte) (int, error) {
	for {
		cut := f.net.isCut(f.link)
		f.mu.Lock()
		now, wait := time.Now(), time.Duration(-1)
		switch {
		case f.closed:
			f.mu.Unlock()
			return 0, net.ErrClosed
		case !f.readDeadline.IsZero() && !now.Before(f.readDeadline):
			f.mu.Unlock()
			return 0, os.ErrDeadlineExceeded
		case cut:
		case len(f.segments) == 0 && f.endErr != nil:
			defer f.mu.Unlock()
			return 0, f.endErr
		case len(f.segments) > 0 && !now.Before(f.segments[0].arrival):
			defer f.mu.Unlock()
			return f.readArrived(p, now), nil
		case len(f.segments) > 0:
			wait = f.segments[0].arrival.Sub(now)
		}
		if !f.readDeadline.IsZero() && (wait < 0 || f.readDeadline.Sub(now) < wait) {
			wait = f.readDeadline.Sub(now)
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

// readArrived copies the data that has arrived by the given time into p. The caller must hold the
// pipe's lock.
func (f *pipe) readArrived(p []byte, now time.Time) (n int) {
	for n < len(p) && len(f.segments) > 0 && !now.Before(f.segments[0].arrival) {
		m := copy(p[n:], f.segments[0].data)
		n += m
		if f.segments[0].data = f.segments[0].data[m:]; len(f.segments[0].data) == 0 {
			f.segments = f.segments[1:]
		}
	}
	return n
}
