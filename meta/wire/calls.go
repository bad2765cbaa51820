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
func (s *Service) calls(ctx context.Context, c *rpc.Channel) error {
	ctx, cancel := context.WithCancel(ctx)
	w := &answerer{out: c, cancel: cancel, max: s.cfg.maxCalls}
	defer w.working.Wait() // no writes are allowed after the handler returns
	defer w.end()
	in := frames{c}
	for {
		frame, err := in.Recv()
		if err != nil {
			return ended(err)
		}
		if err := decodeRequests(frame, func(r request) { w.came.Store(r.number); s.take(ctx, w, r) }); err != nil {
			return err
		}
	}
}

// startRequest serves r in a new goroutine, or rejects it if too many requests are in flight.
func (s *Service) take(ctx context.Context, w *answerer, r request) {
	if !w.begin() {
		w.refuse(answer{number: r.number, group: r.group, status: statusOverloaded})
		return
	}
	r.payload = bytes.Clone(r.payload)
	w.working.Go(func() { w.finish(ctx, s.serve(ctx, &r)) })
}

// responder writes responses to one peer. The first goroutine to find the stream idle writes all
// queued responses.
type answerer struct {
	out     interface{ Send(frame []byte) error }
	cancel  context.CancelFunc
	max     int
	working sync.WaitGroup
	came    atomic.Uint64 // number of the latest request

	mu      sync.Mutex
	busy    int // requests running, or finished but not yet written
	queue   []queuedAnswer
	writing bool
	over    bool
	wrote   time.Time
	pulsing *time.Timer // nil if no requests are in flight
}

type queuedAnswer struct {
	answer
	counted bool // included in inFlight
}

// keepaliveInterval is how often a node signals that it is still working on requests. It must be a
// fraction of Config.SilenceTimeout.
const pulse = 250 * time.Millisecond

// admit counts a new request as in flight. It returns false if the limit has been reached.
func (w *answerer) begin() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.busy >= w.max {
		return false
	}
	w.busy++
	if w.pulsing == nil && !w.over {
		w.working.Add(1)
		w.pulsing = time.AfterFunc(pulse, w.beat)
	}
	return true
}

// sendKeepalive sends the number of the last received request, unless a frame was written recently.
func (w *answerer) beat() {
	defer w.working.Done()
	w.mu.Lock()
	if w.busy == 0 || w.over {
		w.pulsing = nil
		w.mu.Unlock()
		return
	}
	w.working.Add(1)
	w.pulsing = time.AfterFunc(pulse, w.beat)
	mine := !w.writing && time.Since(w.wrote) >= pulse/2
	w.writing = w.writing || mine
	w.mu.Unlock()
	if mine {
		w.write(true)
	}
}

// finish sends the response to an admitted request. If the channel is closing, it sends nothing,
// because the peer would mistake the cancellation error for the outcome of its command.
func (w *answerer) finish(ctx context.Context, a answer) {
	if ctx.Err() != nil {
		w.end()
		return
	}
	w.enqueue(queuedAnswer{a, true})
}

// reject sends the response to a request that was not admitted.
func (w *answerer) refuse(a answer) { w.enqueue(queuedAnswer{a, false}) }

func (w *answerer) enqueue(a queuedAnswer) {
	w.mu.Lock()
	w.queue = append(w.queue, a)
	mine := !w.writing && !w.over
	w.writing = w.writing || mine
	flooded := len(w.queue) > 4*w.max
	w.mu.Unlock()
	if flooded { // the peer sends requests but does not read responses
		w.end()
	} else if mine {
		runtime.Gosched() // let concurrent responses join this frame
		w.write(false)
	}
}

// write sends the queued responses. If there are none and keepalive is set, it sends a keepalive.
// The caller must have set w.writing.
func (w *answerer) write(empty bool) {
	var frame []byte
	for {
		answers, more := w.next(empty)
		if !more {
			return
		}
		frame, empty = append(frame[:0], version), false
		for i := range answers {
			frame = answers[i].append(frame)
		}
		if len(answers) == 0 {
			alive := answer{status: statusAlive, number: w.came.Load()}
			frame = alive.append(frame)
		}
		if err := w.out.Send(frame); err != nil {
			w.end()
			return
		}
	}
}

// nextBatch dequeues up to one frame of responses. If there is nothing to send, it clears w.writing
// and returns false.
func (w *answerer) next(empty bool) (answers []queuedAnswer, more bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.over || len(w.queue) == 0 && !empty {
		w.writing = false
		return nil, false
	}
	w.wrote = time.Now()
	n, size := 0, 0
	for n < len(w.queue) && (n == 0 || size+len(w.queue[n].payload) <= frameTarget) {
		size += len(w.queue[n].payload) + answerOverhead
		if w.queue[n].counted {
			w.busy--
		}
		n++
	}
	answers = w.queue[:n:n]
	if w.queue = w.queue[n:]; len(w.queue) == 0 {
		w.queue = nil
	}
	return answers, true
}

// shutdown stops sending responses and cancels all requests in flight.
func (w *answerer) end() {
	w.mu.Lock()
	w.over = true
	if w.pulsing != nil && w.pulsing.Stop() {
		w.working.Done()
		w.pulsing = nil
	}
	w.mu.Unlock()
	w.cancel()
}
