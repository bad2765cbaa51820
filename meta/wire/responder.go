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
func (s *Service) startRequest(ctx context.Context, w *responder, req request) {
	if !w.admit() {
		w.reject(response{number: req.number, group: req.group, status: statusOverloaded})
		return
	}
	req.payload = bytes.Clone(req.payload)
	w.workers.Go(func() { w.finish(ctx, s.serve(ctx, &req)) })
}

// responder writes responses to one peer. Goroutines add their responses to a queue. A goroutine
// that finds no write in progress then writes all queued responses.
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
func (r *responder) admit() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.inFlight >= r.maxInFlight {
		return false
	}
	r.inFlight++
	if r.keepaliveTimer == nil && !r.closed {
		r.workers.Add(1)
		r.keepaliveTimer = time.AfterFunc(keepaliveInterval, r.sendKeepalive)
	}
	return true
}

// sendKeepalive sends a keepalive, unless a frame was written recently. The keepalive acknowledges
// the most recent request.
func (r *responder) sendKeepalive() {
	defer r.workers.Done()
	r.mu.Lock()
	if r.inFlight == 0 || r.closed {
		r.keepaliveTimer = nil
		r.mu.Unlock()
		return
	}
	r.workers.Add(1)
	r.keepaliveTimer = time.AfterFunc(keepaliveInterval, r.sendKeepalive)
	shouldWrite := !r.writing && time.Since(r.lastWrite) >= keepaliveInterval/2
	r.writing = r.writing || shouldWrite
	r.mu.Unlock()
	if shouldWrite {
		r.write(true)
	}
}

// finish sends the response to a request that admit accepted. It sends nothing if the channel is
// closing, because the peer would mistake the cancellation error for the outcome of its command.
func (r *responder) finish(ctx context.Context, resp response) {
	if ctx.Err() != nil {
		r.shutdown()
		return
	}
	r.enqueue(queuedResponse{resp, true})
}

// reject sends the response to a request that exceeded the limit on requests in flight.
func (r *responder) reject(resp response) { r.enqueue(queuedResponse{resp, false}) }

func (r *responder) enqueue(resp queuedResponse) {
	r.mu.Lock()
	r.queue = append(r.queue, resp)
	shouldWrite := !r.writing && !r.closed
	r.writing = r.writing || shouldWrite
	flooded := len(r.queue) > 4*r.maxInFlight
	r.mu.Unlock()
	if flooded { // the peer sends requests but does not read responses
		r.shutdown()
	} else if shouldWrite {
		runtime.Gosched() // let concurrent responses join this frame
		r.write(false)
	}
}

// write sends the queued responses. If there are none and keepalive is set, it sends a keepalive.
// The caller must have set r.writing.
func (r *responder) write(keepalive bool) {
	var frame []byte
	for {
		answers, more := r.nextBatch(keepalive)
		if !more {
			return
		}
		frame, keepalive = append(frame[:0], frameVersion), false
		for i := range answers {
			frame = answers[i].append(frame)
		}
		if len(answers) == 0 {
			alive := response{status: statusKeepalive, number: r.lastReceived.Load()}
			frame = alive.append(frame)
		}
		if err := r.out.Send(frame); err != nil {
			r.shutdown()
			return
		}
	}
}

// nextBatch dequeues as many responses as fit in one frame. If there is nothing to send, it clears
// r.writing and returns false.
func (r *responder) nextBatch(keepalive bool) (responses []queuedResponse, more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || len(r.queue) == 0 && !keepalive {
		r.writing = false
		return nil, false
	}
	r.lastWrite = time.Now()
	n, size := 0, 0
	for n < len(r.queue) && (n == 0 || size+len(r.queue[n].payload) <= targetFrameSize) {
		size += len(r.queue[n].payload) + responseOverhead
		if r.queue[n].counted {
			r.inFlight--
		}
		n++
	}
	responses = r.queue[:n:n]
	if r.queue = r.queue[n:]; len(r.queue) == 0 {
		r.queue = nil
	}
	return responses, true
}

// shutdown stops sending responses and cancels all requests in flight.
func (r *responder) shutdown() {
	r.mu.Lock()
	r.closed = true
	if r.keepaliveTimer != nil && r.keepaliveTimer.Stop() {
		r.workers.Done()
		r.keepaliveTimer = nil
	}
	r.mu.Unlock()
	r.cancel()
}
