package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/node"
	"holdfast/node/messages"
	"holdfast/node/sketch"
	"holdfast/proto/nodepb"
)

// Drives looks up this node's local drives. It must not return remote drives, or calls could be
// forwarded in a loop.
type Drives interface {
	Drive(id.Drive) (node.Drive, bool)
	// Routes returns all drives by ID. The caller must not modify the map.
	Routes() map[id.Drive]node.Drive
}

// Config configures a Server.
type Config struct {
	// Node is this node's ID, which is reported along with the drive statuses.
	Node id.Node
	// Drives holds the drives to serve.
	Drives Drives
	// MaxCalls is the maximum number of concurrent peer calls per drive. Client calls and
	// background calls are counted separately. Further calls wait. The default is 256.
	MaxCalls int
	// ExchangeLinks, if not nil, receives the links in each poll, which can be nil, and returns
	// this node's links. It must not block.
	ExchangeLinks func(*nodepb.Links) *nodepb.Links
	// Now returns the time that is reported to peers. The default is time.Now.
	Now func() time.Time
	// Logger receives messages for operators. By default, nothing is logged.
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.Drives == nil {
		return errors.New("server: Config.Drives is required")
	}
	if c.MaxCalls == 0 {
		c.MaxCalls = 256
	}
	if c.MaxCalls < 1 {
		return errors.New("server: MaxCalls must be at least 1")
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Server serves local drives to other nodes. It is safe for concurrent use.
type Server struct {
	cfg Config

	writing sync.WaitGroup // shard writes in progress; none starts once stopping is set

	mu       sync.Mutex
	gates    map[id.Drive]*driveGate
	stopping bool
}

// Drain stops accepting new shards, and waits until the writes in progress have finished or ctx is
// done.
func (s *Server) Drain(ctx context.Context) {
	s.mu.Lock()
	s.stopping = true
	s.mu.Unlock()
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.writing.Wait()
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// tryBeginWrite registers a shard write unless the server is stopping. If it returns true, the
// caller must call s.writing.Done.
func (s *Server) tryBeginWrite() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopping {
		s.writing.Add(1)
	}
	return !s.stopping
}

// New creates a Server.
func New(cfg Config) (*Server, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	return &Server{cfg: cfg, gates: map[id.Drive]*driveGate{}}, nil
}

// Register registers the shard service with r. Any cluster member may call it.
func (s *Server) Register(r *rpc.Server) error {
	desc := &grpc.ServiceDesc{
		ServiceName: messages.Service,
		HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{
			rpc.Unary(messages.Stat, (*Server).stat), rpc.Unary(messages.Verify, (*Server).verify),
			rpc.Unary(messages.Scrub, (*Server).scrubStep), rpc.Unary(messages.Digests, (*Server).digests),
			rpc.Unary(messages.Delete, (*Server).delete), rpc.Unary(messages.List, (*Server).list),
			rpc.Unary(messages.Drives, (*Server).driveStatuses), rpc.Unary(messages.Prefetch, (*Server).prefetch),
		},
		Streams: []grpc.StreamDesc{rpc.Streaming(messages.Read, (*Server).handleRead), rpc.Streaming(messages.Write, (*Server).handleWrite)},
	}
	roles := map[string]rpc.Roles{}
	for _, m := range desc.Methods {
		roles[m.MethodName] = rpc.Members
	}
	for _, m := range desc.Streams {
		roles[m.StreamName] = rpc.Members
	}
	return r.Handle(desc, s, roles)
}

// driveGate limits the number of concurrent calls into one drive.
type driveGate struct {
	name   id.Drive
	drive  node.Drive
	status statusFetcher
	// Background calls have separate slots, so that they do not block client calls while they wait
	// for a busy drive.
	slots, backgroundSlots chan struct{}
}

// lookupGate returns the gate of the local drive with the given encoded ID.
func (s *Server) lookupGate(encodedID []byte) (*driveGate, error) {
	want, err := messages.ToDriveID(encodedID)
	if err != nil {
		return nil, err
	}
	drive, ok := s.cfg.Drives.Drive(want)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !ok {
		delete(s.gates, want)
		return nil, kind.New(kind.Unavailable, "server: node %s has no drive %s", s.cfg.Node, want)
	}
	return s.gateForLocked(want, drive), nil
}

// gateForLocked returns the driveGate for a drive. It creates one if the drive is new or was
// replaced. The caller must hold s.mu.
func (s *Server) gateForLocked(driveID id.Drive, drive node.Drive) *driveGate {
	l := s.gates[driveID]
	if l == nil || l.drive != drive {
		l = &driveGate{
			name: driveID, drive: drive,
			slots: make(chan struct{}, s.cfg.MaxCalls), backgroundSlots: make(chan struct{}, s.cfg.MaxCalls),
		}
		s.gates[driveID] = l
	}
	return l
}

// allGates returns the gates of all local drives.
func (s *Server) allGates() []*driveGate {
	var all []*driveGate
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, drive := range s.cfg.Drives.Routes() {
		all = append(all, s.gateForLocked(name, drive))
	}
	return all
}

// do waits for a free slot and then calls fn with the drive.
func (g *driveGate) do(ctx context.Context, fn func(node.Drive) error) error {
	slots := g.slots
	if node.IsBackground(ctx) {
		slots = g.backgroundSlots
	}
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return kind.Wrap(kind.Timeout, ctx.Err(), "server: timed out waiting for a request slot (limit: %d concurrent requests) on drive %s", cap(slots), g.name)
	}
	defer func() { <-slots }()
	return fn(g.drive)
}

func (s *Server) stat(ctx context.Context, req *nodepb.ShardRequest) (*nodepb.Spec, error) {
	l, shard, err := s.resolveShard(req)
	if err != nil {
		return nil, err
	}
	var spec node.Spec
	err = l.do(ctx, func(d node.Drive) (err error) {
		spec, err = d.Stat(ctx, shard)
		return err
	})
	if err != nil {
		return nil, err
	}
	return messages.FromSpec(spec), nil
}

func (s *Server) verify(ctx context.Context, req *nodepb.ShardRequest) (*nodepb.Verified, error) {
	l, shard, err := s.resolveShard(req)
	if err != nil {
		return nil, err
	}
	var digest *sketch.Sketch
	if req.GetSeed() != 0 {
		digest = sketch.New(req.GetSeed())
	}
	if err := l.do(ctx, func(d node.Drive) error { return d.Verify(node.Background(ctx), shard, digest) }); err != nil || digest == nil {
		return &nodepb.Verified{}, err
	}
	return &nodepb.Verified{Sketch: digest.Bytes()}, nil
}

func (s *Server) resolveShard(req *nodepb.ShardRequest) (*driveGate, node.Shard, error) {
	l, err := s.lookupGate(req.GetDrive())
	if err != nil {
		return nil, node.Shard{}, err
	}
	shard, err := messages.ToShard(req.GetShard())
	return l, shard, err
}

// resolveShards decodes the drive and the shards of a request.
func (s *Server) resolveShards(drive []byte, list []*nodepb.Shard) (*driveGate, []node.Shard, error) {
	l, err := s.lookupGate(drive)
	if err != nil {
		return nil, nil, err
	}
	if len(list) > messages.MaxPageSize {
		return nil, nil, kind.New(kind.InvalidArgument, "server: request has %d shards; the limit is %d", len(list), messages.MaxPageSize)
	}
	shards := make([]node.Shard, len(list))
	for i, m := range list {
		if shards[i], err = messages.ToShard(m); err != nil {
			return nil, nil, err
		}
	}
	return l, shards, nil
}

func (s *Server) prefetch(ctx context.Context, req *nodepb.PrefetchRequest) (*nodepb.Empty, error) {
	l, shards, err := s.resolveShards(req.GetDrive(), req.GetShards())
	if err != nil {
		return nil, err
	}
	return &nodepb.Empty{}, l.do(ctx, func(d node.Drive) error { return d.Prefetch(node.Background(ctx), shards) })
}

func (s *Server) delete(ctx context.Context, req *nodepb.DeleteRequest) (*nodepb.Empty, error) {
	l, shards, err := s.resolveShards(req.GetDrive(), req.GetShards())
	if err != nil {
		return nil, err
	}
	return &nodepb.Empty{}, l.do(ctx, func(d node.Drive) error { return d.Delete(ctx, shards) })
}

func (s *Server) list(ctx context.Context, req *nodepb.ListRequest) (*nodepb.Specs, error) {
	l, err := s.lookupGate(req.GetDrive())
	if err != nil {
		return nil, err
	}
	after, err := messages.ToShard(req.GetAfter())
	if err != nil {
		return nil, err
	}
	var specs []node.Spec
	err = l.do(ctx, func(d node.Drive) (err error) {
		specs, err = d.List(ctx, after, int(min(req.GetLimit(), messages.MaxPageSize)))
		return err
	})
	if err != nil {
		return nil, err
	}
	page := &nodepb.Specs{Specs: make([]*nodepb.Spec, len(specs))}
	for i, spec := range specs {
		page.Specs[i] = messages.FromSpec(spec)
	}
	return page, nil
}
