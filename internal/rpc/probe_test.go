package rpc

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// halfClosableConn is the client's end of a connection whose peer closes it closeDelay after EOF.
type halfClosableConn struct {
	net.Conn
	peer       net.Conn
	closeDelay time.Duration
}

func (c halfClosableConn) CloseWrite() error {
	time.AfterFunc(c.closeDelay, func() { _ = c.peer.Close() })
	return nil
}

func TestIsStalled(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name                  string
		roundTrip, closeDelay time.Duration
		dialErr               error
		want                  bool
	}{
		{"healthy", ms, 2 * ms, nil, false},
		{"slow network", 200 * ms, 300 * ms, nil, false},
		{"stopped", ms, 0, net.ErrClosed, false},
		{"starved", ms, 600 * ms, nil, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &Pool{connect: func(context.Context, string) (net.Conn, error) {
				time.Sleep(c.roundTrip)
				if c.dialErr != nil {
					return nil, c.dialErr
				}
				client, server := net.Pipe()
				return halfClosableConn{client, server, c.closeDelay}, nil
			}}
			if got := p.IsStalled(t.Context(), "peer"); got != c.want {
				t.Errorf("%s: IsStalled = %v, want %v", c.name, got, c.want)
			}
		})
	}
}
