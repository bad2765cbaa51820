package rpc

import (
	"sync"

	"google.golang.org/grpc/mem"
)

// receiver receives the messages of a stream, and can receive one message before it is requested.
//
// gRPC cancels the context of a client stream that the peer has ended only when RecvMsg returns the
// error. A sender that waits for the end of the stream therefore needs a RecvMsg in progress.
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

// receiveAhead starts to receive the next message in the background, unless that message is already
// being received. The goroutine exits at the latest when the stream ends.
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
