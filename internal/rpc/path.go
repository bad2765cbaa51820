package rpc

import (
	"context"
	"maps"
	"net"
	"syscall"
	"time"

	"holdfast/internal/netutil"
)

// Path describes how the connections to a peer are established. The zero value is a direct
// connection.
type Path struct {
	// Small limits the TCP segments in both directions to smallSegment bytes, for a link that drops
	// large packets.
	Small bool
	// Relay, if not empty, is the address of the node that forwards the connections.
	Relay string
}

// smallSegment is the segment size that every IPv4 host must accept (RFC 9293, section 3.7.1).
const smallSegment = 536

type segmentLimitKey struct{}

// SegmentLimit returns the maximum TCP segment size that a Pool's dial function must apply, or 0 if
// there is no limit.
func SegmentLimit(ctx context.Context) int {
	limit, _ := ctx.Value(segmentLimitKey{}).(int)
	return limit
}

// tcpDialer returns the default dial function of a Pool.
func tcpDialer(timeout time.Duration) func(context.Context, string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: timeout, ControlContext: func(ctx context.Context, _, _ string, c syscall.RawConn) error {
		if limit := SegmentLimit(ctx); limit > 0 {
			return netutil.LimitSegments(c, limit)
		}
		return nil
	}}
	return func(ctx context.Context, address string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", address)
	}
}

// route is a Path and the number of times that its connections have been replaced.
type route struct {
	Path
	redials int
}

// SetPath makes new calls to address use path. Calls in progress continue on their connections.
func (p *Pool) SetPath(address string, path Path) {
	p.updateRoute(address, func(r *route) { *r = route{Path: path} })
}

// Redial makes new calls to address use new connections on the same path.
func (p *Pool) Redial(address string) { p.updateRoute(address, func(r *route) { r.redials++ }) }

func (p *Pool) updateRoute(address string, edit func(*route)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	routes, r := map[string]route{}, p.route(address)
	if old := p.routes.Load(); old != nil {
		maps.Copy(routes, *old)
	}
	edit(&r)
	if routes[address] = r; r == (route{}) {
		delete(routes, address)
	}
	p.routes.Store(&routes)
}

func (p *Pool) route(address string) route {
	if routes := p.routes.Load(); routes != nil {
		return (*routes)[address]
	}
	return route{}
}

func (p *Pool) path(address string) Path { return p.route(address).Path }

// WithPath returns a separate Pool that uses path for address, so that the path can be tested
// without affecting other calls. The caller must close it.
func (p *Pool) WithPath(address string, path Path) *Pool {
	test := NewPool(p.identity, p.dialSocket)
	test.routes.Store(p.routes.Load())
	test.SetPath(address, path)
	return test
}

// OnFailure sets the function that is called when a connection to an address cannot be established,
// or a transfer times out. It must not block.
func (p *Pool) OnFailure(report func(address string)) { p.onFailure.Store(&report) }

func (p *Pool) reportFailure(address string) {
	if report := p.onFailure.Load(); report != nil {
		(*report)(address)
	}
}

// connect returns a connection to address on which no handshake has started.
func (p *Pool) connect(ctx context.Context, address string, path Path) (net.Conn, error) {
	switch {
	case path.Relay != "":
		return p.openTunnel(ctx, path.Relay, address)
	case path.Small:
		ctx = context.WithValue(ctx, segmentLimitKey{}, smallSegment)
	}
	return p.dialSocket(ctx, address)
}
