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

// pipe is one direction of a connection. Writes never block. If a writer blocked while it held a
// lock, the fake clock of testing/synctest would stop.
type pipe struct {
	net  *Network
	link link
	path path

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
	large   bool // needs a packet that DropLargePackets drops
}

func newPipe(n *Network, route link, p path) *pipe {
	return &pipe{net: n, link: route, path: p, changed: make(chan struct{})}
}

func (pi *pipe) signal() {
	pi.mu.Lock()
	defer pi.mu.Unlock()
	pi.signalLocked()
}

func (pi *pipe) signalLocked() {
	close(pi.changed)
	pi.changed = make(chan struct{})
}

func (pi *pipe) write(p []byte) (int, error) {
	pi.net.mu.Lock()
	delay := pi.net.transitTime(pi.link) + pi.net.retransmissionDelay(pi.link, len(p), pi.path.segmentSize)
	pi.net.writes[pi.link]++
	pi.net.mu.Unlock()
	pi.mu.Lock()
	defer pi.mu.Unlock()
	now := time.Now()
	switch {
	case pi.endErr != nil:
		return 0, net.ErrClosed
	case !pi.writeDeadline.IsZero() && !now.Before(pi.writeDeadline):
		return 0, os.ErrDeadlineExceeded
	case pi.closed: // Discard the data, and let only reads fail. gRPC busy-loops if writes fail while reads succeed.
		return len(p), nil
	}
	if at := now.Add(delay); at.After(pi.lastArrival) {
		pi.lastArrival = at
	}
	pi.segments = append(pi.segments, segment{pi.lastArrival, append([]byte(nil), p...), min(len(p), pi.path.segmentSize) > maxSmallPayload})
	pi.signalLocked()
	return len(p), nil
}

// closeWithError closes one end of the pipe. If err is net.ErrClosed, it closes the reading end and
// discards unread data. For any other error, it closes the writing end.
func (pi *pipe) closeWithError(err error) {
	pi.mu.Lock()
	defer pi.mu.Unlock()
	if err == net.ErrClosed {
		pi.closed, pi.segments = true, nil
	} else if pi.endErr == nil {
		pi.endErr = err
	}
	pi.signalLocked()
}

func (pi *pipe) read(p []byte) (int, error) {
	for {
		// Hold both locks, so that the signal for a change of the link cannot be missed.
		pi.net.mu.Lock()
		pi.mu.Lock()
		cut, dropsLarge := pi.net.cut[pi.link] || pi.net.blocksConnections(pi.path.dialed), pi.net.drops(pi.link, DropLargePackets)
		pi.net.mu.Unlock()
		now, wait := time.Now(), time.Duration(-1)
		switch {
		case pi.closed:
			pi.mu.Unlock()
			return 0, net.ErrClosed
		case !pi.readDeadline.IsZero() && !now.Before(pi.readDeadline):
			pi.mu.Unlock()
			return 0, os.ErrDeadlineExceeded
		case cut, dropsLarge && len(pi.segments) > 0 && pi.segments[0].large:
		case len(pi.segments) == 0 && pi.endErr != nil:
			defer pi.mu.Unlock()
			return 0, pi.endErr
		case len(pi.segments) > 0 && !now.Before(pi.segments[0].arrival):
			defer pi.mu.Unlock()
			return pi.readArrived(p, now, dropsLarge), nil
		case len(pi.segments) > 0:
			wait = pi.segments[0].arrival.Sub(now)
		}
		if !pi.readDeadline.IsZero() && (wait < 0 || pi.readDeadline.Sub(now) < wait) {
			wait = pi.readDeadline.Sub(now)
		}
		changed := pi.changed
		pi.mu.Unlock()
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

// readArrived copies the data that has arrived by the given time into p. If dropsLarge is set, it
// stops at the first large segment. The caller must hold the pipe's lock.
func (pi *pipe) readArrived(p []byte, now time.Time, dropsLarge bool) (n int) {
	for n < len(p) && len(pi.segments) > 0 && !now.Before(pi.segments[0].arrival) && (!dropsLarge || !pi.segments[0].large) {
		m := copy(p[n:], pi.segments[0].data)
		n += m
		if pi.segments[0].data = pi.segments[0].data[m:]; len(pi.segments[0].data) == 0 {
			pi.segments = pi.segments[1:]
		}
	}
	return n
}
