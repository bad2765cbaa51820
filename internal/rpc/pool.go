package rpc

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"holdfast/internal/buffer"
)

// Pool manages the connections to peers. A connection is dialed on first use, reestablished after a
// failure, and closed when it is idle. A Pool is safe for concurrent use.
type Pool struct {
	identity   *Identity
	dialSocket func(ctx context.Context, address string) (net.Conn, error)
	routes     atomic.Pointer[map[string]route] // by address; replaced while holding mu, never modified
	onFailure  atomic.Pointer[func(address string)]

	mu     sync.Mutex
	links  map[linkKey]*link
	idle   map[streamKey][]idleStream
	swept  time.Time
	closed bool
}

// maxStreamLinks is the maximum number of connections to one peer that are used for streams.
// Several are needed because each connection does all its encryption on a single goroutine.
const maxStreamLinks = 4

// linkKey identifies a connection to a peer. Connection 0 carries unary calls, and connections 1 to
// maxStreamLinks carry streams, so that large transfers do not block unary calls.
type linkKey struct {
	address string
	n       int
}

// link is one gRPC client connection.
type link struct {
	conn       *grpc.ClientConn
	generation uint64 // Identity.generation when the link was created
	route      route
	failure    atomic.Pointer[error]

	calls    int // calls in progress; calls and lastUsed are guarded by Pool.mu
	lastUsed time.Time
}

// NewPool returns an empty pool that connects to peers with dial, or over TCP if dial is nil.
func NewPool(identity *Identity, dial func(ctx context.Context, address string) (net.Conn, error)) *Pool {
	if dial == nil {
		dial = tcpDialer(identity.cfg.PeerTimeout)
	}
	return &Pool{identity: identity, dialSocket: dial, links: map[linkKey]*link{}, idle: map[streamKey][]idleStream{}, swept: identity.cfg.Now()}
}

// Conn returns a client for the peer at address (host:port). The client connects lazily, reconnects
// after an outage, and may be kept indefinitely.
func (p *Pool) Conn(address string) grpc.ClientConnInterface {
	return &conn{pool: p, address: address}
}

// Close aborts all calls and makes later calls fail. It does not affect channels, which stay open
// until their contexts are done.
func (p *Pool) Close() {
	p.mu.Lock()
	links := p.links
	p.links, p.closed = nil, true
	p.mu.Unlock()
	for _, l := range links {
		l.conn.Close()
	}
}

var errClosed = errors.New("rpc: the pool is closed")

// acquireLink returns the link for key, creating it if necessary. The caller must call releaseLink.
func (p *Pool) acquireLink(key linkKey) (*link, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errClosed
	}
	now := p.identity.cfg.Now()
	p.sweep(now)
	l := p.links[key]
	if l != nil && p.isOutdated(l, key.address) {
		p.dropLink(key, l)
		l = nil
	}
	if l == nil {
		var err error
		if l, err = p.dial(key.address); err != nil {
			return nil, err
		}
		p.links[key] = l
	}
	l.calls++
	l.lastUsed = now
	return l, nil
}

// isOutdated reports whether l was created with an earlier certificate or route.
func (p *Pool) isOutdated(l *link, address string) bool {
	return l.generation != p.identity.generation.Load() || l.route != p.route(address)
}

// leastBusyLink returns the key of the stream connection to address that has the fewest calls in
// progress.
func (p *Pool) leastBusyLink(address string) linkKey {
	p.mu.Lock()
	defer p.mu.Unlock()
	best, least := linkKey{address, 1}, math.MaxInt
	for n := 1; n <= maxStreamLinks && least > 0; n++ {
		key, calls := linkKey{address, n}, 0
		if l := p.links[key]; l != nil {
			calls = l.calls
		}
		if calls < least {
			best, least = key, calls
		}
	}
	return best
}

// releaseLink releases a link returned by acquireLink.
func (p *Pool) releaseLink(l *link) {
	p.mu.Lock()
	l.calls--
	last := l.calls == 0 && l.lastUsed.IsZero()
	if !l.lastUsed.IsZero() {
		l.lastUsed = p.identity.cfg.Now()
	}
	p.mu.Unlock()
	if last {
		l.conn.Close()
	}
}

// dropLink removes a link from the pool. The link is closed when its last call ends.
func (p *Pool) dropLink(key linkKey, l *link) {
	delete(p.links, key)
	l.lastUsed = time.Time{}
	if l.calls == 0 {
		go l.conn.Close()
	}
}

// sweep closes idle streams and links, unless it has done so recently. It is called whenever a link
// is acquired. No timer is needed, because health checks between nodes acquire links constantly.
func (p *Pool) sweep(now time.Time) {
	if now.Sub(p.swept) < streamIdleTimeout/4 {
		return
	}
	p.swept = now
	p.sweepStreams(now)
	for key, l := range p.links {
		if l.calls == 0 && now.Sub(l.lastUsed) >= idleTimeout {
			p.dropLink(key, l)
		}
	}
}

func (p *Pool) dial(address string) (*link, error) {
	l := &link{generation: p.identity.generation.Load(), route: p.route(address)}
	failed := func(err error) {
		if err == nil {
			l.failure.Store(nil)
		} else {
			l.failure.Store(&err)
			p.reportFailure(address)
		}
	}
	var err error
	l.conn, err = grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(&creds{identity: p.identity, dialed: address, relay: l.route.Relay, onHandshake: failed}),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			c, err := p.connect(ctx, address, l.route.Path)
			if err != nil {
				failed(err)
			}
			return c, err
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxMessage), grpc.MaxCallSendMsgSize(MaxMessage), grpc.ForceCodecV2(codec{})),
		experimental.WithBufferPool(buffer.Pool{}),
		grpc.WithReadBufferSize(0), // package record does the buffering
		grpc.WithWriteBufferSize(0),
		grpc.WithStaticStreamWindowSize(clientWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: p.identity.cfg.PeerTimeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: p.identity.cfg.PeerTimeout, PermitWithoutStream: true}),
		grpc.WithMaxHeaderListSize(maxHeaders),
		grpc.WithIdleTimeout(idleTimeout),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		grpc.WithAuthority("holdfast"),
	)
	if err != nil {
		return nil, fmt.Errorf("rpc: peer %s: %w", address, err)
	}
	return l, nil
}
