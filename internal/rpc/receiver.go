package rpc

import (
	"sync"

	"google.golang.org/grpc/mem"
)

// receiver receives the messages of a stream. It can read one message ahead of the caller.
//
// When the peer ends a client stream, gRPC does not cancel the stream's context until RecvMsg
// returns the error. A sender that waits for the stream to end therefore needs a pending RecvMsg.
type receiver struct {
	mu    sync.Mutex // held during receive, because RecvMsg is not safe for concurrent use
	ahead *earlyMessage
}

// earlyMessage is a message that is received before its type is known.
type earlyMessage struct {
	done    chan struct{} // closed when encoded and err are set
	encoded []byte
	err     error
}

// receive decodes the next message into m.
func (r *receiver) receive(recvMsg func(any) error, m any) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	early := r.ahead
	if early == nil {
		return recvMsg(m)
	}
	r.ahead = nil
	if <-early.done; early.err != nil {
		return early.err
	}
	return codec{}.Unmarshal(mem.BufferSlice{mem.SliceBuffer(early.encoded)}, m)
}

// receiveAhead starts receiving the next message in the background, unless that message is already
// being received. The goroutine exits when the message arrives or the stream ends.
func (r *receiver) receiveAhead(recvMsg func(any) error) {
	if !r.mu.TryLock() {
		return
	}
	defer r.mu.Unlock()
	if r.ahead != nil {
		return
	}
	early := &earlyMessage{done: make(chan struct{})}
	r.ahead = early
	go func() {
		defer close(early.done)
		early.err = recvMsg(early)
	}()
}
