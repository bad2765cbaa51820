package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"holdfast/internal/buffer"
)

// Server serves RPCs from peers.
type Server struct {
	identity *Identity
	cfg      ServerConfig
	grpc     *grpc.Server
	// methods and channels are keyed by full method name, and are read-only once Serve is called.
	methods  map[string]Roles
	channels map[string]func(context.Context, *Channel) error

	channelCtx     context.Context // canceled by Stop
	cancelChannels context.CancelFunc
	openChannels   atomic.Int32

	mu       sync.Mutex
	calls    int // calls in progress, excluding streams that are waiting in Stream.Next
	stopping bool
	idle     chan struct{} // closed once stopping and calls == 0
}

// NewServer returns a server with no registered methods.
func NewServer(identity *Identity, cfg ServerConfig) (*Server, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	s := &Server{identity: identity, cfg: cfg, methods: map[string]Roles{}, idle: make(chan struct{})}
	s.channels = map[string]func(context.Context, *Channel) error{}
	s.channelCtx, s.cancelChannels = context.WithCancel(context.Background())
	s.grpc = grpc.NewServer(
		grpc.Creds(&creds{identity: identity, serveChannel: s.serveChannel}),
		grpc.ForceServerCodecV2(codec{}),
		experimental.BufferPool(buffer.Pool{}),
		grpc.ReadBufferSize(0), // package record does the buffering
		grpc.WriteBufferSize(0),
		grpc.StaticStreamWindowSize(serverWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.MaxRecvMsgSize(MaxMessage),
		grpc.MaxSendMsgSize(MaxMessage),
		grpc.MaxHeaderListSize(maxHeaders),
		grpc.MaxConcurrentStreams(uint32(cfg.MaxStreams)),
		grpc.ConnectionTimeout(2*identity.cfg.PeerTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingInterval, Timeout: identity.cfg.PeerTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingInterval / 2, PermitWithoutStream: true}),
		grpc.UnaryInterceptor(s.interceptUnary),
		grpc.StreamInterceptor(s.interceptStream),
	)
	return s, nil
}

// Handle registers a service. It must be called before Serve. The roles argument maps each
// unqualified method name to the roles that may call the method. It must list exactly the methods
// of the service.
func (s *Server) Handle(desc *grpc.ServiceDesc, impl any, roles map[string]Roles) error {
	var names []string
	for _, m := range desc.Methods {
		names = append(names, m.MethodName)
	}
	for _, m := range desc.Streams {
		names = append(names, m.StreamName)
	}
	for _, name := range names {
		if roles[name]&Anyone == 0 {
			return fmt.Errorf("rpc: method %s of %s has no permitted role", name, desc.ServiceName)
		}
	}
	if len(roles) != len(names) {
		return fmt.Errorf("rpc: %s has %d methods but %d roles", desc.ServiceName, len(names), len(roles))
	}
	for _, name := range names {
		full := "/" + desc.ServiceName + "/" + name
		if _, twice := s.methods[full]; twice {
			return fmt.Errorf("rpc: %s is registered twice", full)
		}
		s.methods[full] = roles[name]
	}
	s.grpc.RegisterService(desc, impl)
	return nil
}

// Serve accepts connections on l until Stop is called.
func (s *Server) Serve(l net.Listener) error {
	err := s.grpc.Serve(newBoundedListener(l, s.cfg.MaxConns))
	if err == nil || errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return fmt.Errorf("rpc: serve %s: %w", l.Addr(), err)
}

// flushTimeout is how long Stop waits for the last responses to be sent on channels and long-lived
// streams.
const flushTimeout = 200 * time.Millisecond

// Stop rejects new calls and waits for the calls in progress to finish. When ctx is done, it aborts
// the calls that remain.
func (s *Server) Stop(ctx context.Context) {
	drained := make(chan struct{})
	go func() {
		s.grpc.GracefulStop() // sends GOAWAY to peers
		close(drained)
	}()
	s.mu.Lock()
	if !s.stopping {
		s.stopping = true
		s.signalIfIdle()
	}
	s.mu.Unlock()
	select {
	case <-s.idle:
		last := drained
		if s.openChannels.Load() > 0 {
			last = nil
		}
		select {
		case <-last:
		case <-time.After(flushTimeout):
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
	s.grpc.Stop()
	s.cancelChannels()
}

func (s *Server) signalIfIdle() {
	if s.stopping && s.calls == 0 {
		select {
		case <-s.idle:
		default:
			close(s.idle)
		}
	}
}

// call tracks one call in progress.
type call struct {
	s       *Server
	counted bool // guarded by s.mu
}

type callKey struct{}

func (s *Server) startCall(ctx context.Context) (context.Context, *call) {
	c := &call{s: s, counted: true}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	return context.WithValue(ctx, callKey{}, c), c
}

func (c *call) finish() {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	if c.counted {
		c.counted = false
		c.s.calls--
		c.s.signalIfIdle()
	}
}

// resume marks a finished call as in progress again. It returns false if the server is stopping.
func (c *call) resume() bool {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	if !c.s.stopping {
		c.counted = true
		c.s.calls++
	}
	return c.counted
}

// boundedListener limits the number of open connections. It immediately closes any connection
// beyond the limit.
type boundedListener struct {
	net.Listener
	slots chan struct{}
}

func newBoundedListener(l net.Listener, maxConns int) *boundedListener {
	return &boundedListener{Listener: l, slots: make(chan struct{}, maxConns)}
}

// Accept implements net.Listener.
func (l *boundedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		select {
		case l.slots <- struct{}{}:
			return &boundedConn{Conn: conn, slots: l.slots}, nil
		default:
			conn.Close()
		}
	}
}

type boundedConn struct {
	net.Conn
	slots chan struct{}
	once  sync.Once
}

// socketOf returns the connection that conn wraps if it is a boundedConn, and conn otherwise.
func socketOf(conn net.Conn) net.Conn {
	if b, ok := conn.(*boundedConn); ok {
		return b.Conn
	}
	return conn
}

// Close implements net.Conn.
func (c *boundedConn) Close() error {
	c.once.Do(func() { <-c.slots })
	return c.Conn.Close()
}
