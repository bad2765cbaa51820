package wire

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/meta/replica"
)

// Errors for requests that end without a response.
var (
	// errNotSent means that the request was never sent and had no effect.
	errNotSent = errors.New("wire: node is unreachable")
	// errNoResponse means that the request was sent, but the stream broke or the node stopped responding.
	// The request may have taken effect.
	errNoResponse = errors.New("wire: node did not respond")
)

// peerClient sends requests to one node over a single stream and matches responses to them.
// Concurrent requests are batched: the first goroutine to find the stream idle writes all queued
// requests.
type peerClient struct {
	address string
	cfg     *Config
	counts  *routerCounters
	ctx     context.Context
	open    func(ctx context.Context) (callStream, error)

	mu            sync.Mutex
	stream        *activeStream // nil if not connected
	opening       bool
	queue         []*call // requests not yet sent
	pending       map[uint64]*call
	lastNumber    uint64
	watchdogArmed bool      // a watchdog timer is pending
	waitingSince  time.Time // when the last frame was received, or when the client stopped being idle
	silent        bool
	// The following fields track acknowledgments. They detect a one-way partition, in which the
	// peer still sends frames but no longer receives requests.
	lastSent     uint64    // highest request number sent
	lastAcked    uint64    // highest request number acknowledged
	unackedSince time.Time // when lastAcked stopped advancing; zero if all requests are acknowledged
}

type callStream interface {
	Send(frame []byte) error
	Recv() ([]byte, error)
}

// activeStream is an open request stream.
type activeStream struct {
	callStream
	cancel context.CancelFunc
	// writing is set while a write is in progress, and writeStart is when the current frame was
	// started. Both are guarded by peerClient.mu.
	writing    bool
	writeStart time.Time
}

// call is a request in flight.
type call struct {
	request
	sent bool       // whether the request was dequeued for sending, and so may take effect
	done chan reply // buffered, so that sending never blocks
}

type reply struct {
	response
	err error
}

// routerCounters holds counters shared by all peerClients of a Router.
type routerCounters struct {
	requests, frames  atomic.Uint64 // number of requests and frames sent
	searches, unknown atomic.Uint64
}

func newPeerClient(closeCtx context.Context, cfg *Config, counts *routerCounters, address string) *peerClient {
	c := &peerClient{address: address, cfg: cfg, counts: counts, ctx: closeCtx, pending: map[uint64]*call{}}
	c.open = func(ctx context.Context) (callStream, error) {
		c, err := cfg.Dialer.Channel(ctx, address, methodCalls)
		if err != nil {
			return nil, err
		}
		return frameChannel{c}, nil
	}
	return c
}

// isHung reports whether the node has been unresponsive for so long that a request of the given
// type should be sent to another node. For requests that are not idempotent, the limit is half of
// SilenceTimeout. A healthy node sends keepalives more often than that.
func (c *peerClient) isHung(requestOp op) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.silent || !requestOp.isIdempotent() && len(c.pending) > 0 && c.silenceDuration() >= c.cfg.SilenceTimeout/2
}

// silenceDuration returns how long the node has been unresponsive: the time spent waiting for a
// frame or the time spent waiting for an acknowledgment, whichever is longer. c.mu must be held.
func (c *peerClient) silenceDuration() time.Duration {
	quiet := time.Since(c.waitingSince)
	if !c.unackedSince.IsZero() {
		quiet = max(quiet, time.Since(c.unackedSince))
	}
	return quiet
}

// recordAck records that the node has received all requests up to number. c.mu must be held.
func (c *peerClient) recordAck(number uint64) {
	switch {
	case number <= c.lastAcked:
	case number >= c.lastSent:
		c.lastAcked, c.unackedSince = number, time.Time{}
	default:
		c.lastAcked, c.unackedSince = number, time.Now()
	}
}

// do sends a request and waits for the response. If no response arrives, the error wraps errNotSent
// or errNoResponse.
func (c *peerClient) do(ctx context.Context, req request) (response, error) {
	req.timeout = maxTimeout
	if deadline, ok := ctx.Deadline(); ok {
		req.timeout = min(time.Until(deadline), maxTimeout)
	}
	if req.timeout <= 0 {
		return response{}, fmt.Errorf("%w: %w", errNotSent, context.DeadlineExceeded)
	}
	k := &call{request: req, done: make(chan reply, 1)}
	if err := c.enqueue(k); err != nil {
		return response{}, err
	}
	select {
	case a := <-k.done:
		return a.response, a.err
	case <-ctx.Done():
		return response{}, errors.Join(c.abandon(k), ctx.Err())
	}
}

func (c *peerClient) enqueue(pending *call) error {
	c.mu.Lock()
	if len(c.pending) >= c.cfg.maxCalls {
		c.mu.Unlock()
		return replica.ErrOverloaded
	}
	if len(c.pending) == 0 {
		c.waitingSince = time.Now()
		if s := c.stream; s != nil && isOutdated(s.callStream) {
			s.cancel()
			c.stream, c.unackedSince, c.lastAcked = nil, time.Time{}, c.lastNumber
		}
	}
	c.lastNumber++
	pending.number = c.lastNumber
	c.pending[pending.number] = pending
	c.queue = append(c.queue, pending)
	c.armWatchdog()
	if c.stream == nil {
		if !c.opening {
			c.opening = true
			go c.connect()
		}
		c.mu.Unlock()
		return nil
	}
	s := c.stream
	shouldWrite := !s.writing
	s.writing = true
	c.mu.Unlock()
	if shouldWrite {
		runtime.Gosched() // let concurrent requests join this frame
		c.write(s)
	}
	return nil
}

// abandon removes a canceled request. It returns errNoResponse if the request was sent, and errNotSent
// otherwise.
func (c *peerClient) abandon(pending *call) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pending, pending.number)
	if pending.sent {
		return errNoResponse
	}
	return errNotSent
}

// connect opens the stream and writes the queued requests.
func (c *peerClient) connect() {
	ctx, cancel := context.WithCancel(c.ctx)
	watch := time.AfterFunc(c.cfg.stallTimeout, cancel)
	s, err := c.open(ctx)
	watch.Stop()
	c.mu.Lock()
	c.opening = false
	if err != nil {
		c.mu.Unlock()
		cancel()
		c.failStream(nil, err)
		return
	}
	o := &activeStream{callStream: s, cancel: cancel, writing: true, writeStart: time.Now()}
	c.stream = o
	c.mu.Unlock()
	go c.receive(o)
	c.write(o)
}

// maxInlineFrames is the number of frames that a caller writes before it hands the remaining writes
// to a new goroutine. The limit keeps the caller's own request from being delayed.
const maxInlineFrames = 4

// write sends the queued requests. The caller must have set s.writing.
func (c *peerClient) write(s *activeStream) {
	var frame []byte
	for shift := 0; ; shift++ {
		if shift == maxInlineFrames {
			go c.write(s)
			return
		}
		calls := c.nextBatch(s)
		if len(calls) == 0 {
			return
		}
		frame = append(frame[:0], frameVersion)
		for _, k := range calls {
			frame = k.append(frame)
		}
		watch := time.AfterFunc(c.cfg.stallTimeout, s.cancel)
		err := s.Send(frame)
		watch.Stop()
		if err != nil {
			c.failStream(s, err)
			return
		}
	}
}

// nextBatch dequeues as many requests as fit in one frame. If the queue is empty, it clears
// s.writing and returns nil.
func (c *peerClient) nextBatch(s *activeStream) []*call {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stream != s {
		return nil
	}
	var calls []*call
	size, n := 0, 0
	for ; n < len(c.queue) && (size == 0 || size+len(c.queue[n].payload) <= targetFrameSize); n++ {
		k := c.queue[n]
		if c.pending[k.number] != k { // the caller abandoned this request and got errNotSent, so it must not be sent
			continue
		}
		size += len(k.payload) + requestOverhead
		k.sent = true
		c.lastSent = max(c.lastSent, k.number)
		calls = append(calls, k)
	}
	if c.unackedSince.IsZero() && c.lastSent > c.lastAcked {
		c.unackedSince = time.Now()
	}
	if c.queue = c.queue[n:]; len(c.queue) == 0 {
		c.queue = nil
	}
	if len(calls) == 0 {
		s.writing = false
		return nil
	}
	s.writeStart = time.Now()
	c.counts.frames.Add(1)
	c.counts.requests.Add(uint64(len(calls)))
	return calls
}

// receive delivers responses until the stream fails.
func (c *peerClient) receive(s *activeStream) {
	for {
		frame, err := s.Recv()
		if err == nil {
			err = c.deliver(frame)
		}
		if err != nil {
			c.failStream(s, err)
			return
		}
	}
}

// deliver matches the responses in a frame to their requests. Any frame, even an empty one, shows
// that the node is alive.
func (c *peerClient) deliver(frame []byte) error {
	var answers []response
	err := decodeResponses(frame, func(a response) {
		a.payload = bytes.Clone(a.payload)
		answers = append(answers, a)
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range answers {
		c.recordAck(a.number)
	}
	c.waitingSince = time.Now()
	c.silent = c.silent && c.silenceDuration() >= c.cfg.SilenceTimeout
	for _, a := range answers {
		if a.status == statusKeepalive {
			continue
		}
		k := c.pending[a.number]
		if k == nil || !k.sent {
			continue
		}
		delete(c.pending, a.number)
		k.done <- reply{response: a}
	}
	return err
}

// failStream closes a stream and fails all pending requests. s is nil if the stream could not be
// opened.
func (c *peerClient) failStream(s *activeStream, err error) {
	if s != nil {
		s.cancel()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stream != s {
		return
	}
	c.stream, c.unackedSince, c.lastAcked = nil, time.Time{}, c.lastNumber
	for _, k := range c.pending {
		c.fail(k, err)
	}
	c.queue = nil
}

// fail completes a request with an error. c.mu must be held.
func (c *peerClient) fail(pending *call, err error) {
	delete(c.pending, pending.number)
	ended := errNotSent
	if pending.sent {
		ended = errNoResponse
	}
	pending.done <- reply{err: fmt.Errorf("%w: %s: %w", ended, c.address, err)}
}

// armWatchdog starts the watchdog timer unless it is already pending. c.mu must be held.
func (c *peerClient) armWatchdog() {
	if !c.watchdogArmed {
		c.watchdogArmed = true
		time.AfterFunc(c.cfg.SilenceTimeout, c.runWatchdog)
	}
}

var errUnresponsive = errors.New("node is unresponsive")

// runWatchdog checks whether the node is unresponsive. After SilenceTimeout, it fails the requests
// that another node can take over. After AbandonTimeout, it fails the remaining requests and closes
// the stream.
//
// If a write is blocked, the stream is closed as soon as SilenceTimeout expires. Writes run on a
// caller's goroutine, and that caller is also waiting for its own response.
func (c *peerClient) runWatchdog() {
	c.mu.Lock()
	c.watchdogArmed = false
	if len(c.pending) == 0 && (c.stream == nil || !c.stream.writing) {
		c.mu.Unlock()
		return
	}
	quiet := c.silenceDuration()
	var hung *activeStream
	if quiet >= c.cfg.SilenceTimeout {
		c.silent = true
		stuck := c.stream != nil && c.stream.writing && time.Since(c.stream.writeStart) >= c.cfg.SilenceTimeout/2
		c.failPending(quiet >= c.cfg.AbandonTimeout || stuck)
		if quiet >= c.cfg.AbandonTimeout || stuck {
			hung, c.stream, c.queue = c.stream, nil, nil
			c.unackedSince, c.lastAcked = time.Time{}, c.lastNumber
		}
	}
	if len(c.pending) > 0 || c.stream != nil && c.stream.writing {
		c.watchdogArmed = true
		next := c.cfg.SilenceTimeout - quiet
		if next <= 0 {
			next = c.cfg.SilenceTimeout / 4
		}
		time.AfterFunc(next, c.runWatchdog)
	}
	c.mu.Unlock()
	if hung != nil {
		hung.cancel()
	}
}

// failPending fails the requests that have not been sent or that another node can take over. If
// includeUnrecoverable is set, it fails all pending requests. c.mu must be held.
func (c *peerClient) failPending(includeUnrecoverable bool) {
	for _, k := range c.pending {
		if includeUnrecoverable || !k.sent || k.op.isRecoverable() {
			c.fail(k, errUnresponsive)
		}
	}
}

// close closes the stream and fails all pending requests with err.
func (c *peerClient) close(err error) {
	c.mu.Lock()
	s := c.stream
	c.mu.Unlock()
	c.failStream(s, err)
}

// isIdle reports whether no requests are pending.
func (c *peerClient) isIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending) == 0
}
