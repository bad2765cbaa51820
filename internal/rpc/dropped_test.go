package rpc

import "io"

// droppingStream simulates a gRPC stream that the peer ends while a message is being queued, so
// that the message is never released.
type dropping struct{ end func() }

func (d dropping) SendMsg(m any) error {
	if b, ok := m.(*Bulk); ok {
		b.released = make(freed, 1)
	}
	d.end()
	return nil
}

func (dropping) RecvMsg(any) error { return io.EOF }

// SendDropped sends a message that gRPC never releases on a client stream, and reports whether the
// connection survives.
func (s *Stream) SendDropped(data []byte) (connected bool, err error) {
	s.stream = dropping{s.cancel}
	err = s.Send(&Bulk{Data: data})
	select {
	case <-s.conn.Gone():
		return false, err
	default:
		return true, err
	}
}
