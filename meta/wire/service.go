package wire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// Host provides access to this node's replicas. It is implemented by *replica.Host.
type Host interface {
	Groups() uint32
	Propose(ctx context.Context, group uint32, command []byte) (*metapb.Result, error)
	ProposeInTerm(ctx context.Context, group uint32, term uint64, command []byte) (*metapb.Result, error)
	LeaderState(group uint32) (term, committed uint64)
	Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error)
	ResolveOutcome(ctx context.Context, unknown *replica.UnknownOutcomeError) (result *metapb.Result, known bool, err error)
	IsFull(group uint32) bool
	LeaderChanged() <-chan struct{}
	IsLeader(group uint32) bool
	LeaderHint(group uint32) (drive id.Drive, ok bool)
	Deliver(msgs []replica.Message)
	ReceiveSnapshot(ctx context.Context, header replica.SnapshotHeader, nextChunk func() ([]byte, error)) error
	MoveReplica(ctx context.Context, group uint32, from, to id.Drive) error
	EraseKept(ctx context.Context, drive id.Drive, notAfter time.Time) error
	Status(ctx context.Context) raftgroup.Status
	Sources(ctx context.Context) []replica.DriveSources
	SetAside(ctx context.Context, location string)
	Restore(ctx context.Context, request replica.RestoreRequest) error
	SetRemoteTerm(group uint32, term uint64)
	IsolatedReplicas(ctx context.Context) []replica.IsolatedReplica
	NotifyIfRemoved(ctx context.Context, isolated replica.IsolatedReplica) error
}

// maxIncomingSnapshots is the maximum number of snapshots received concurrently.
const maxIncomingSnapshots = 4

// ServiceConfig configures a Service.
type ServiceConfig struct {
	// Host holds the local replicas.
	Host Host
	// Logger receives messages for operators. By default they are discarded.
	Logger *slog.Logger
	// maxCalls is the maximum number of requests in flight from one peer. Further requests are
	// rejected as overloaded. The default is 4096.
	maxCalls int
}

func (c *ServiceConfig) validate() error {
	if c.Host == nil {
		return errors.New("wire: ServiceConfig.Host is required")
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	setDefault(&c.maxCalls, 4096)
	return nil
}

// Service handles messages, snapshots and requests from the Transports and Routers of other nodes.
type Service struct {
	cfg       ServiceConfig
	snapshots chan struct{} // semaphore for incoming snapshots
}

// NewService returns a Service for cfg.
func NewService(cfg ServiceConfig) (*Service, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	return &Service{cfg: cfg, snapshots: make(chan struct{}, maxIncomingSnapshots)}, nil
}

// Register adds the service to a server. Only storage nodes may send messages and snapshots. Front
// nodes may send requests.
func (s *Service) Register(server *rpc.Server) error {
	snapshots := &grpc.ServiceDesc{
		ServiceName: snapshotService, HandlerType: (*any)(nil), Streams: []grpc.StreamDesc{rpc.Streaming(methodSnapshot, (*Service).receiveSnapshot)},
	}
	return errors.Join(
		server.HandleChannel(methodMessages, rpc.Storage, s.handleMessages),
		server.HandleChannel(methodCalls, rpc.Members, s.handleCalls),
		server.Handle(snapshots, s, map[string]rpc.Roles{methodSnapshot: rpc.Storage}),
	)
}

// handleMessages delivers Raft messages to the host until the peer closes the stream.
func (s *Service) handleMessages(_ context.Context, c *rpc.Channel) error {
	in := frameChannel{c}
	var msgs []replica.Message
	for {
		frame, err := in.Recv()
		if err != nil {
			return ignoreEOF(err)
		}
		if msgs, err = decodeMessages(msgs[:0], frame); err != nil {
			return fmt.Errorf("wire: decode replica messages: %w", err)
		}
		s.cfg.Host.Deliver(msgs)
		clear(msgs)
		if cap(msgs) > maxRunLen {
			msgs = nil
		}
	}
}

// ignoreEOF returns nil for io.EOF, and err otherwise.
func ignoreEOF(err error) error {
	if err == io.EOF {
		return nil
	}
	return err
}

// serve executes one request. The request's payload must already have been copied out of its frame.
func (s *Service) serve(ctx context.Context, r *request) response {
	return s.buildResponse(ctx, r, func(ctx context.Context) ([]byte, error) { return s.dispatch(ctx, r) })
}

// buildResponse calls execute, applying the request's timeout, and converts the result to a
// response.
func (s *Service) buildResponse(ctx context.Context, r *request, execute func(context.Context) ([]byte, error)) response {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	a := response{number: r.number, group: r.group}
	payload, err := execute(ctx)
	switch {
	case err != nil:
		s.setError(&a, err)
	case len(payload) > maxFrameSize-responseOverhead-1:
		a.status, a.payload = statusError, encodeError(fmt.Errorf("wire: response of %d bytes is too large", len(payload)))
	default:
		a.payload = payload
	}
	a.full = s.cfg.Host.IsFull(r.group)
	a.leaderState.term, a.leaderState.committed = s.cfg.Host.LeaderState(r.group)
	return a
}

// dispatch executes a request on the local host and returns the response payload.
func (s *Service) dispatch(ctx context.Context, r *request) ([]byte, error) {
	h := s.cfg.Host
	switch r.op {
	case opPropose:
		res, err := h.Propose(ctx, r.group, r.payload)
		if err != nil {
			return nil, err
		}
		return proto.Marshal(res)
	case opProposeInTerm:
		d := newDecoder(r.payload)
		term := d.Uint64()
		if d.Bad || term == 0 {
			return nil, kind.New(kind.InvalidArgument, "wire: missing or invalid Raft term in proposal")
		}
		res, err := h.ProposeInTerm(ctx, r.group, term, r.payload[d.Off:])
		if err != nil {
			return nil, err
		}
		return proto.Marshal(res)
	case opQuery:
		q := &metapb.Query{}
		if err := proto.Unmarshal(r.payload, q); err != nil {
			return nil, kind.Wrap(kind.InvalidArgument, err, "wire: decode query")
		}
		return s.runQuery(ctx, r.group, q)
	case opOutcome:
		res, known, err := h.ResolveOutcome(ctx, decodeUnknownOutcomeError(r.group, r.payload))
		if err != nil {
			return nil, err
		}
		return encodeOutcome(res, known)
	case opHints:
		return appendHints(nil, localHints(h)), nil
	case opMove:
		d := newDecoder(r.payload)
		from, to := d.readDrive(), d.readDrive()
		return nil, h.MoveReplica(ctx, r.group, from, to)
	case opForceQuorum:
		return nil, replica.ErrOldCoordinator
	case opEraseKept:
		d := newDecoder(r.payload)
		return nil, h.EraseKept(ctx, d.readDrive(), time.Unix(0, int64(d.Uint64())))
	case opNotifyIfRemoved:
		d := newDecoder(r.payload)
		isolated := replica.IsolatedReplica{Group: r.group, RaftID: d.Uint64(), Drive: d.readDrive()}
		if d.Bad {
			return nil, kind.New(kind.InvalidArgument, "wire: malformed replica identifier")
		}
		return nil, h.NotifyIfRemoved(ctx, isolated)
	case opSetAside:
		h.SetAside(ctx, string(r.payload))
		return nil, nil
	case opSources:
		return json.Marshal(h.Sources(ctx))
	case opRestore:
		var restore replica.RestoreRequest
		if err := json.Unmarshal(r.payload, &restore); err != nil {
			return nil, kind.Wrap(kind.InvalidArgument, err, "wire: decode restore request")
		}
		return nil, h.Restore(ctx, restore)
	case opStatus:
		return json.Marshal(h.Status(ctx))
	}
	return nil, kind.New(kind.NotImplemented, "wire: request type %d is not supported by this node", r.op)
}

func (s *Service) runQuery(ctx context.Context, group uint32, q *metapb.Query) ([]byte, error) {
	a, err := s.cfg.Host.Query(ctx, group, q)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(a)
}

// setError sets the status and payload of a response from err.
func (s *Service) setError(resp *response, err error) {
	var u *replica.UnknownOutcomeError
	switch {
	case errors.As(err, &u):
		resp.status, resp.payload = statusUnknown, encodeUnknownOutcomeError(u)
	case kind.Is(err, kind.NotLeader):
		resp.status = statusNotLeader
		if drive, ok := s.cfg.Host.LeaderHint(resp.group); ok {
			resp.payload = drive[:]
		}
	case errors.Is(err, replica.ErrOverloaded):
		resp.status = statusOverloaded
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		resp.status, resp.payload = statusError, encodeError(kind.Wrap(kind.Timeout, err, "wire: request timed out"))
	default:
		resp.status, resp.payload = statusError, encodeError(err)
	}
}

// encodeOutcome encodes the outcome of a proposal as one byte, followed by res if it is not nil.
func encodeOutcome(res *metapb.Result, known bool) ([]byte, error) {
	switch {
	case !known:
		return []byte{outcomeUnknown}, nil
	case res == nil:
		return []byte{outcomeNever}, nil
	}
	return proto.MarshalOptions{}.MarshalAppend([]byte{outcomeResult}, res)
}

const (
	outcomeUnknown = 0
	outcomeNever   = 1
	outcomeResult  = 2
)

func decodeOutcome(payload []byte) (res *metapb.Result, known bool, err error) {
	if len(payload) == 0 || payload[0] > outcomeResult {
		return nil, false, errMalformedFrame
	}
	if payload[0] != outcomeResult {
		return nil, payload[0] == outcomeNever, nil
	}
	res = &metapb.Result{}
	return res, true, proto.Unmarshal(payload[1:], res)
}

// localHints returns the host's view of the leader of each group.
func localHints(h Host) []hint {
	out := make([]hint, h.Groups()+1)
	for g := range out {
		drive, ok := h.LeaderHint(uint32(g))
		switch {
		case h.IsLeader(uint32(g)):
			out[g] = hint{kind: hintLeader, drive: drive}
			out[g].leaderState.term, out[g].leaderState.committed = h.LeaderState(uint32(g))
		case ok:
			out[g] = hint{kind: hintFollower, drive: drive}
		}
	}
	return out
}
