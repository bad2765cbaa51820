package wire

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/beat"
	"holdfast/meta/replica"
)

// peerQueue is a size-limited queue of Raft messages for one node. A goroutine drains it, batching
// all waiting messages into frames.
type lane struct {
	address string
	open    func(ctx context.Context, address string) (frameStream, error)
	limits  laneLimits
	counts  *transportCounts
	report  func(address string, err error)

	mu     sync.Mutex
	queue  []replica.Message
	sizes  []int // size of each queued message
	bytes  int
	spare  []replica.Message
	spare2 []int
	closed bool
	wake   chan struct{} // capacity 1
}

// frameStream is a stream of frames to a node. Send does not retain the slice.
type frameStream interface {
	Send(frame []byte) error
	Close()
}

type laneLimits struct {
	messages, bytes int
	// stallTimeout is how long writing one frame may block.
	stall time.Duration
	// minBackoff and maxBackoff limit the delay between attempts to open a stream.
	firstPause, lastPause time.Duration
}

// transportCounts holds counters shared by all queues of a Transport.
type transportCounts struct {
	messages, frames atomic.Uint64 // sent
	dropped          atomic.Uint64 // messages dropped because the queue was full or the node unreachable
	homeless         atomic.Uint64 // messages for drives whose node is unknown
}

func newLane(address string, limits laneLimits, counts *transportCounts) *lane {
	return &lane{address: address, limits: limits, counts: counts, wake: make(chan struct{}, 1)}
}

// messageOverhead is the estimated size of a message without its entries, in bytes.
const messageOverhead = 128

func sizeOf(m *replica.Message) int {
	n := messageOverhead
	for _, e := range m.Raft.GetEntries() {
		n += len(e.GetData())
	}
	return n
}

// enqueue adds messages to the queue. If it is full, the oldest are dropped, because newer messages
// are more useful to Raft.
func (l *lane) put(msgs []replica.Message) {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return
	}
	for i := range msgs {
		size := sizeOf(&msgs[i])
		l.queue, l.sizes, l.bytes = append(l.queue, msgs[i]), append(l.sizes, size), l.bytes+size
	}
	if len(l.queue) > l.limits.messages || l.bytes > l.limits.bytes {
		l.shed()
	}
	l.mu.Unlock()
	beat.Poke(l.wake)
}

// dropOldest shrinks the queue to three quarters of its limits, so that a full queue is not shifted
// for every new message.
func (l *lane) shed() {
	n := 0
	for n < len(l.queue) && (len(l.queue)-n > l.limits.messages*3/4 || l.bytes > l.limits.bytes/4*3) {
		l.bytes -= l.sizes[n]
		n++
	}
	kept := copy(l.queue, l.queue[n:])
	clear(l.queue[kept:])
	l.queue = l.queue[:kept]
	l.sizes = append(l.sizes[:0], l.sizes[n:]...)
	l.counts.dropped.Add(uint64(n))
}

// dequeueAll removes and returns all queued messages. The result is valid until the next call.
func (l *lane) take() []replica.Message {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.spare)
	l.queue, l.spare = l.spare[:0], l.queue
	l.sizes, l.spare2 = l.spare2[:0], l.sizes
	l.bytes = 0
	return l.spare
}

// closeIfEmpty closes the queue if it is empty, and reports whether it did.
func (l *lane) retire() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) > 0 {
		return false
	}
	l.closed = true
	return true
}

// run sends messages until ctx is done, or until it has been idle for idleTimeout and tryClose
// succeeds.
func (l *lane) run(ctx context.Context, idle time.Duration, retired func() bool) {
	s := sender{lane: l, pause: l.limits.firstPause}
	defer s.drop()
	timer := time.NewTimer(idle)
	defer timer.Stop()
	for {
		select {
		case <-l.wake:
		case <-timer.C:
			if retired() {
				return
			}
		case <-ctx.Done():
			return
		}
		if msgs := l.take(); len(msgs) > 0 {
			s.send(ctx, msgs)
		}
		timer.Reset(idle)
	}
}

// sender holds the state of a peerQueue's goroutine.
type sender struct {
	lane   *lane
	stream frameStream
	cancel context.CancelFunc // cancels the stream
	opened time.Time
	brief  bool // the previous stream failed soon after it was opened
	enc    messageEncoder
	pause  time.Duration
}

// closeStream closes the current stream, and resets the backoff unless the stream was short-lived.
func (s *sender) drop() {
	if s.stream != nil {
		s.stream.Close()
		s.cancel()
		s.stream = nil
		if s.brief = time.Since(s.opened) < s.lane.limits.lastPause; !s.brief {
			s.pause = s.lane.limits.firstPause
		}
	}
}

// send writes messages in as few frames as possible. It drops those that cannot be sent.
func (s *sender) send(ctx context.Context, msgs []replica.Message) {
	if s.stream == nil && !s.connect(ctx) {
		s.lane.counts.dropped.Add(uint64(len(msgs)))
		return
	}
	s.enc.reset(s.enc.buf)
	for i := range msgs {
		if err := s.enc.add(&msgs[i]); err != nil {
			s.lane.counts.dropped.Add(1)
			s.lane.report(s.lane.address, err)
		}
		if s.enc.empty() || len(s.enc.buf) < frameTarget && i < len(msgs)-1 {
			continue
		}
		if !s.flush(ctx) {
			s.lane.counts.dropped.Add(uint64(len(msgs) - i))
			return
		}
	}
	s.lane.counts.messages.Add(uint64(len(msgs)))
	if cap(s.enc.buf) > 2*frameTarget {
		s.enc.buf = nil
	}
}

// flush sends the current frame, reconnecting once if the stream is broken.
func (s *sender) flush(ctx context.Context) bool {
	err := s.write()
	if err != nil && s.connect(ctx) {
		err = s.write()
	}
	if err != nil {
		s.lane.report(s.lane.address, err)
		return false
	}
	s.lane.counts.frames.Add(1)
	s.enc.reset(s.enc.buf)
	return true
}

// write makes one attempt to send the frame. It cancels the stream if the write blocks for too
// long, so that an unresponsive node cannot stall the queue.
func (s *sender) write() error {
	watch := time.AfterFunc(s.lane.limits.stall, s.cancel)
	err := s.stream.Send(s.enc.buf)
	watch.Stop()
	if err != nil {
		s.drop()
	}
	return err
}

// connect opens a stream. It backs off after a failure, or before connecting if the previous stream
// was short-lived. Messages queued in the meantime are of little value.
func (s *sender) connect(ctx context.Context) bool {
	if s.brief {
		s.brief = false
		s.wait(ctx)
	}
	inner, cancel := context.WithCancel(ctx)
	watch := time.AfterFunc(s.lane.limits.stall, cancel)
	stream, err := s.lane.open(inner, s.lane.address)
	if watch.Stop(); err == nil {
		s.stream, s.cancel, s.opened = stream, cancel, time.Now()
		return true
	}
	cancel()
	s.lane.report(s.lane.address, err)
	s.wait(ctx)
	return false
}

func (s *sender) wait(ctx context.Context) {
	select {
	case <-time.After(s.pause):
	case <-ctx.Done():
	}
	s.pause = min(2*s.pause, s.lane.limits.lastPause)
}
