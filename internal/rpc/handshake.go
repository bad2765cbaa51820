package rpc

import (
	"encoding/binary"
	"net"
)

// handshakeConn prevents crypto/tls from reading past the end of the current TLS record. This is
// necessary because the connection stops using TLS after the handshake.
type handshakeConn struct {
	net.Conn
	header    []byte
	remaining int // unread bytes of the current record
}

// tlsRecordHeaderLen is the size of a TLS record header: type, version and length (RFC 8446,
// section 5.1).
const tlsRecordHeaderLen = 5

// Read implements net.Conn.
func (c *handshakeConn) Read(p []byte) (int, error) {
	if c.remaining > 0 {
		n, err := c.Conn.Read(p[:min(len(p), c.remaining)])
		c.remaining -= n
		return n, err
	}
	n, err := c.Conn.Read(p[:min(len(p), tlsRecordHeaderLen-len(c.header))])
	if c.header = append(c.header, p[:n]...); len(c.header) == tlsRecordHeaderLen {
		c.remaining, c.header = int(binary.BigEndian.Uint16(c.header[3:])), c.header[:0]
	}
	return n, err
}
