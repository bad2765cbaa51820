package rpc

import (
	"io"

	"google.golang.org/grpc"
)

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

// retainingStream is a real gRPC stream, except that it holds on to the memory of each message.
type retainingStream struct {
	grpc.ClientStream
	released releaseNotifier
}

func (r retainingStream) SendMsg(m any) error {
	b := m.(*Bulk)
	b.released = r.released
	return r.ClientStream.SendMsg(&Bulk{Data: b.Data})
}

func (r retainingStream) RecvMsg(m any) error {
	err := r.ClientStream.RecvMsg(m)
	if err == nil {
		r.released.Put(nil)
	}
	return err
}

// RetainMessages makes a client stream hold the memory of a sent message until a response has been
// received. If the peer ends the stream instead, the memory is never released.
func (s *Stream) RetainMessages() {
	s.stream = retainingStream{ClientStream: s.client, released: make(releaseNotifier, 1)}
}
