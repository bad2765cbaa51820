package listen

import (
	"net"
	"sync"
)

// peekedConn is an accepted connection whose first byte may have been read ahead.
type peekedConn struct {
	net.Conn
	first   byte
	ahead   bool
	closed  sync.Once
	release func() // frees the connection's MaxConns slot
}

func (pc *peekedConn) Read(p []byte) (int, error) {
	if pc.ahead && len(p) > 0 {
		p[0], pc.ahead = pc.first, false
		return 1, nil
	}
	return pc.Conn.Read(p)
}

func (pc *peekedConn) Close() error {
	pc.closed.Do(pc.release)
	return pc.Conn.Close()
}

// CloseWrite lets http.Server half-close the connection when it has not read the request body.
// Otherwise a TCP reset could make the client lose the response.
func (pc *peekedConn) CloseWrite() error {
	if c, ok := pc.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return nil
}
