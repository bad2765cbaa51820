package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/internal/kind"
)

const (
	// streamIdleTimeout is how long an unused stream is kept. maxIdleStreams limits the number of
	// idle streams per peer and method. The limit is high enough to keep a stream for every shard
	// in flight during a burst of uploads. Each stream uses a few KiB on both sides.
	streamIdleTimeout = time.Minute
	maxIdleStreams    = 128
)

// ErrUnreachable is the cause with which a caller cancels an Exchange once it knows that the peer
// does not respond. The Exchange then does not wait for the peer to accept queued data.
var ErrUnreachable = errors.New("the node is unreachable")

// Exchange represents a request and its responses. It uses a pooled stream, to avoid the cost of
// opening a stream for each request. An Exchange is not safe for concurrent use.
type Exchange struct {
	pool   *Pool
	key    streamKey
	stream *Stream
	failed bool
}

type streamKey struct{ address, method string }

// idleStream is a pooled stream that awaits its next exchange.
type idleStream struct {
	*Stream
	since time.Time
}

// Exchange starts a request. Nothing is sent until the first call to Do. The method's handler must
// use Stream.Next.
func (p *Pool) Exchange(address, method string) *Exchange {
	return &Exchange{pool: p, key: streamKey{address, method}}
}

// Do sends req and, unless resp is nil, receives a response into resp. It returns early when ctx is
// done, or after CallTimeout if ctx has no deadline. After an error, only Close may be called.
func (e *Exchange) Do(ctx context.Context, req, resp any) error {
	if e.failed {
		return kind.New(kind.Unavailable, "rpc: %s at %s: the call has already failed", e.key.method, e.key.address)
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, CallTimeout)
		defer cancel()
	}
	err := e.do(ctx, req, resp)
	e.failed = err != nil
	return err
}

func (e *Exchange) do(ctx context.Context, req, resp any) error {
	for e.stream == nil {
		if e.stream = e.pool.takeIdleStream(e.key); e.stream == nil {
			if err := e.open(ctx); err != nil {
				return err
			}
			break
		}
		err := e.roundTrip(ctx, req, resp)
		if err != io.EOF {
			return err
		}
		e.stream.Close() // The stream had already ended, so the peer has not seen this request.
		e.stream = nil
	}
	err := e.roundTrip(ctx, req, resp)
	for err == io.EOF {
		if err = e.stream.Recv(&Bulk{}); err == nil { // Recv returns the reason why the peer ended the stream.
			err = io.EOF
		}
	}
	return err
}

// open creates a stream that outlives ctx.
func (e *Exchange) open(ctx context.Context) error {
	streamCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	s, err := e.pool.Stream(streamCtx, e.key.address, e.key.method)
	if !stop() {
		return e.contextError(ctx, fmt.Errorf("%w, %w", ErrNotSent, ctx.Err()))
	}
	e.stream = s
	return err
}

// roundTrip sends req and receives resp on the current stream. It returns io.EOF if the stream
// ended before req was sent.
func (e *Exchange) roundTrip(ctx context.Context, req, resp any) error {
	stream := e.stream
	stop := context.AfterFunc(ctx, func() {
		stream.unreachable.Store(errors.Is(context.Cause(ctx), ErrUnreachable))
		stream.Close()
	})
	err := e.stream.Send(req)
	if err == nil && resp != nil {
		if err = e.stream.Recv(resp); err == io.EOF {
			err = kind.Wrap(kind.Unavailable, io.ErrUnexpectedEOF, "rpc: %s at %s: no response", e.key.method, e.key.address)
		}
	}
	if !stop() {
		return e.contextError(ctx, ctx.Err())
	}
	return err
}

// contextError returns the error for an exchange whose context is done.
func (e *Exchange) contextError(ctx context.Context, cause error) error {
	k := kind.Canceled
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		k = kind.Timeout
		e.pool.reportFailure(e.key.address)
	}
	return kind.Wrap(k, cause, "rpc: %s at %s", e.key.method, e.key.address)
}

// Close ends the exchange. If it completed normally, the stream is returned to the pool. Otherwise
// the stream is canceled.
func (e *Exchange) Close(completed bool) {
	if e.stream != nil && (!completed || e.failed || !e.pool.putIdleStream(e.key, e.stream)) {
		e.stream.Close()
	}
	e.stream = nil
}

// takeIdleStream removes an idle stream from the pool and returns it, or returns nil if there is
// none. It picks the most recently used stream, so that surplus streams expire.
func (p *Pool) takeIdleStream(key streamKey) *Stream {
	p.mu.Lock()
	defer p.mu.Unlock()
	for all := p.idle[key]; len(all) > 0; {
		s := all[len(all)-1]
		all = all[:len(all)-1]
		p.idle[key] = all
		if !p.isOutdated(s.link, key.address) {
			return s.Stream
		}
		s.Close()
	}
	return nil
}

// putIdleStream returns a stream to the pool. It returns false if the pool is full or closed.
func (p *Pool) putIdleStream(key streamKey, s *Stream) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle[key]) >= maxIdleStreams {
		return false
	}
	p.idle[key] = append(p.idle[key], idleStream{s, p.identity.cfg.Now()})
	return true
}

// sweepStreams closes the streams that have been idle for too long. The caller must hold p.mu.
func (p *Pool) sweepStreams(now time.Time) {
	for key, all := range p.idle {
		for len(all) > 0 && now.Sub(all[0].since) >= streamIdleTimeout { // oldest first
			all[0].Close()
			all = all[1:]
		}
		if p.idle[key] = all; len(all) == 0 {
			delete(p.idle, key)
		}
	}
}
