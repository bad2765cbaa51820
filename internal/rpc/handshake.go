package rpc

import (
	"encoding/binary"
	"net"
)

// handshakeConn prevents crypto/tls from reading past the current record, because the data after
// the handshake is not TLS.
type leashed struct {
	net.Conn
	lead   []byte
	record int // unread bytes of the current record
}

// tlsRecordHeaderLen is the size of a TLS record header: type, version and length (RFC 8446,
// section 5.1).
const recordLead = 5

// Read implements net.Conn.
func (l *leashed) Read(p []byte) (int, error) {
	if l.record > 0 {
		n, err := l.Conn.Read(p[:min(len(p), l.record)])
		l.record -= n
		return n, err
	}
	n, err := l.Conn.Read(p[:min(len(p), recordLead-len(l.lead))])
	if l.lead = append(l.lead, p[:n]...); len(l.lead) == recordLead {
		l.record, l.lead = int(binary.BigEndian.Uint16(l.lead[3:])), l.lead[:0]
	}
	return n, err
}
