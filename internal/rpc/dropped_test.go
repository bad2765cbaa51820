package rpc

import "io"

// droppingStream simulates a gRPC stream that the peer ends while a message is being queued, so
// that the message is never released.
type droppingStream struct{ end func() }

func (d droppingStream) SendMsg(m any) error {
	if b, ok := m.(*Bulk); ok {
		b.released = make(releaseNotifier, 1)
	}
	d.end()
	return nil
}

func (droppingStream) RecvMsg(any) error { return io.EOF }

// SendDropped sends a message that gRPC never releases on a client stream, and reports whether the
// connection survives.
func (s *Stream) SendDropped(data []byte) (connected bool, err error) {
	s.stream = droppingStream{s.cancel}
	err = s.Send(&Bulk{Data: data})
	select {
	case <-s.conn.Done():
		return false, err
	default:
		return true, err
	}
}
