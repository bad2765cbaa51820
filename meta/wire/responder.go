package wire

import (
	"bytes"
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/rpc"
)

// handleCalls serves a request channel. Each request runs in its own goroutine, and responses are
// batched into frames as they become ready.
func (s *Service) handleCalls(ctx context.Context, c *rpc.Channel) error {
	ctx, cancel := context.WithCancel(ctx)
	w := &responder{out: c, cancel: cancel, maxInFlight: s.cfg.maxCalls}
	defer w.workers.Wait() // no writes are allowed after the handler returns
	defer w.shutdown()
	in := frameChannel{c}
	for {
		frame, err := in.Recv()
		if err != nil {
			return ignoreEOF(err)
		}
		if err := decodeRequests(frame, func(r request) { w.lastReceived.Store(r.number); s.startRequest(ctx, w, r) }); err != nil {
			return err
		}
	}
}

// startRequest serves a request in a new goroutine, or rejects it if too many requests are in
// flight.
func (s *Service) startRequest(ctx context.Context, w *responder, r request) {
	if !w.admit() {
		w.reject(response{number: r.number, group: r.group, status: statusOverloaded})
		return
	}
	r.payload = bytes.Clone(r.payload)
	w.workers.Go(func() { w.finish(ctx, s.serve(ctx, &r)) })
}

// responder writes responses to one peer. The first goroutine to find the stream idle writes all
// queued responses.
type responder struct {
	out          interface{ Send(frame []byte) error }
	cancel       context.CancelFunc
	maxInFlight  int
	workers      sync.WaitGroup
	lastReceived atomic.Uint64 // sequence number of the last request received

	mu             sync.Mutex
	inFlight       int // requests running, or finished but not yet written
	queue          []queuedResponse
	writing        bool
	closed         bool
	lastWrite      time.Time
	keepaliveTimer *time.Timer // nil if no requests are in flight
}

type queuedResponse struct {
	response
	counted bool // whether the request is counted in responder.inFlight
}

// keepaliveInterval is how often a node signals that it is still working on requests. It must be a
// fraction of Config.SilenceTimeout.
const keepaliveInterval = 250 * time.Millisecond

// admit counts a new request as in flight. It returns false if the limit has been reached.
func (w *responder) admit() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.inFlight >= w.maxInFlight {
		return false
	}
	w.inFlight++
	if w.keepaliveTimer == nil && !w.closed {
		w.workers.Add(1)
		w.keepaliveTimer = time.AfterFunc(keepaliveInterval, w.sendKeepalive)
	}
	return true
}

// sendKeepalive sends a keepalive that acknowledges the last request received, unless a frame was
// written recently.
func (w *responder) sendKeepalive() {
	defer w.workers.Done()
	w.mu.Lock()
	if w.inFlight == 0 || w.closed {
		w.keepaliveTimer = nil
		w.mu.Unlock()
		return
	}
	w.workers.Add(1)
	w.keepaliveTimer = time.AfterFunc(keepaliveInterval, w.sendKeepalive)
	shouldWrite := !w.writing && time.Since(w.lastWrite) >= keepaliveInterval/2
	w.writing = w.writing || shouldWrite
	w.mu.Unlock()
	if shouldWrite {
		w.write(true)
	}
}

// finish sends the response to an admitted request. If the channel is closing, no response is sent,
// because the peer would mistake the cancellation error for the outcome of its command.
func (w *responder) finish(ctx context.Context, a response) {
	if ctx.Err() != nil {
		w.shutdown()
		return
	}
	w.enqueue(queuedResponse{a, true})
}

// reject sends the response to a request that was not admitted.
func (w *responder) reject(a response) { w.enqueue(queuedResponse{a, false}) }

func (w *responder) enqueue(a queuedResponse) {
	w.mu.Lock()
	w.queue = append(w.queue, a)
	shouldWrite := !w.writing && !w.closed
	w.writing = w.writing || shouldWrite
	flooded := len(w.queue) > 4*w.maxInFlight
	w.mu.Unlock()
	if flooded { // the peer sends requests but does not read responses
		w.shutdown()
	} else if shouldWrite {
		runtime.Gosched() // let concurrent responses join this frame
		w.write(false)
	}
}

// write sends the queued responses. If there are none and keepalive is set, it sends a keepalive.
// The caller must have set w.writing.
func (w *responder) write(keepalive bool) {
	var frame []byte
	for {
		answers, more := w.nextBatch(keepalive)
		if !more {
			return
		}
		frame, keepalive = append(frame[:0], frameVersion), false
		for i := range answers {
			frame = answers[i].append(frame)
		}
		if len(answers) == 0 {
			alive := response{status: statusAlive, number: w.lastReceived.Load()}
			frame = alive.append(frame)
		}
		if err := w.out.Send(frame); err != nil {
			w.shutdown()
			return
		}
	}
}

// nextBatch dequeues up to one frame of responses. If there is nothing to send, it clears w.writing
// and returns false.
func (w *responder) nextBatch(keepalive bool) (responses []queuedResponse, more bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || len(w.queue) == 0 && !keepalive {
		w.writing = false
		return nil, false
	}
	w.lastWrite = time.Now()
	n, size := 0, 0
	for n < len(w.queue) && (n == 0 || size+len(w.queue[n].payload) <= frameTarget) {
		size += len(w.queue[n].payload) + responseOverhead
		if w.queue[n].counted {
			w.inFlight--
		}
		n++
	}
	responses = w.queue[:n:n]
	if w.queue = w.queue[n:]; len(w.queue) == 0 {
		w.queue = nil
	}
	return responses, true
}

// shutdown stops sending responses and cancels all requests in flight.
func (w *responder) shutdown() {
	w.mu.Lock()
	w.closed = true
	if w.keepaliveTimer != nil && w.keepaliveTimer.Stop() {
		w.workers.Done()
		w.keepaliveTimer = nil
	}
	w.mu.Unlock()
	w.cancel()
}
