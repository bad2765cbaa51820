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

func (w *peekedConn) Read(p []byte) (int, error) {
	if w.ahead && len(p) > 0 {
		p[0], w.ahead = w.first, false
		return 1, nil
	}
	return w.Conn.Read(p)
}

func (w *peekedConn) Close() error {
	w.closed.Do(w.release)
	return w.Conn.Close()
}

// CloseWrite lets http.Server half-close the connection when it has not read the request body.
// Otherwise a TCP reset could make the client lose the response.
func (w *peekedConn) CloseWrite() error {
	if c, ok := w.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return nil
}
