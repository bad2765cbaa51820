// Package gray simulates gray failures, in which a node is slow but not down. It provides a TCP
// proxy that delays traffic without dropping it.
package gray

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Proxy forwards TCP connections with an adjustable delay, which is initially zero.
type Proxy struct {
	delay atomic.Int64 // nanoseconds
	// Dial connects to the backend.
	Dial func(context.Context) (net.Conn, error)
}

// SetDelay sets the delay for all subsequent data, in both directions.
func (p *Proxy) SetDelay(delay time.Duration) { p.delay.Store(int64(delay)) }

const (
	// chunkSize is the size of one read, and queueLen is the number of chunks in flight per
	// direction. Their product is the window size, which limits throughput at a given delay.
	chunkSize, queueLen = 64 << 10, 256
)

// Serve accepts connections until ctx is done, and then closes all open connections.
func (p *Proxy) Serve(ctx context.Context, l net.Listener) error {
	var all sync.WaitGroup
	defer all.Wait()
	stop := context.AfterFunc(ctx, func() { l.Close() })
	defer stop()
	for {
		client, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil {
				err = nil
			}
			return err
		}
		all.Go(func() { p.handleConn(ctx, client) })
	}
}

func (p *Proxy) handleConn(ctx context.Context, client net.Conn) {
	defer client.Close()
	server, err := p.Dial(ctx)
	if err != nil {
		return // behave like an unreachable backend
	}
	defer server.Close()
	stop := context.AfterFunc(ctx, func() { client.Close(); server.Close() })
	defer stop()
	var both sync.WaitGroup
	both.Go(func() { p.copyWithDelay(server, client) })
	both.Go(func() { p.copyWithDelay(client, server) })
	both.Wait()
}

// A delayedChunk holds data and the time at which to forward it.
type delayedChunk struct {
	bytes []byte
	due   time.Time
}

// copyWithDelay copies from src to dst with the current delay, and propagates EOF.
func (p *Proxy) copyWithDelay(dst, src net.Conn) {
	pieces := make(chan delayedChunk, queueLen)
	go func() {
		defer close(pieces)
		for {
			b := make([]byte, chunkSize)
			n, err := src.Read(b)
			if n > 0 {
				pieces <- delayedChunk{b[:n], time.Now().Add(time.Duration(p.delay.Load()))}
			}
			if err != nil {
				if !errors.Is(err, io.EOF) {
					dst.Close()
				}
				return
			}
		}
	}()
	for next := range pieces {
		time.Sleep(time.Until(next.due))
		if _, err := dst.Write(next.bytes); err != nil {
			src.Close() // stops the reader; any queued data is dropped
		}
	}
	if half, ok := dst.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
}
