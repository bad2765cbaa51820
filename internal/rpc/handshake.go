package rpc

import (
	"encoding/binary"
	"net"
)

// handshakeConn prevents crypto/tls from reading past the current record, because the data after
// the handshake is not TLS.
type handshakeConn struct {
	net.Conn
	header    []byte
	remaining int // unread bytes of the current record
}

// tlsRecordHeaderLen is the size of a TLS record header: type, version and length (RFC 8446,
// section 5.1).
const tlsRecordHeaderLen = 5

// Read implements net.Conn.
func (l *handshakeConn) Read(p []byte) (int, error) {
	if l.remaining > 0 {
		n, err := l.Conn.Read(p[:min(len(p), l.remaining)])
		l.remaining -= n
		return n, err
	}
	n, err := l.Conn.Read(p[:min(len(p), tlsRecordHeaderLen-len(l.header))])
	if l.header = append(l.header, p[:n]...); len(l.header) == tlsRecordHeaderLen {
		l.remaining, l.header = int(binary.BigEndian.Uint16(l.header[3:])), l.header[:0]
	}
	return n, err
}
