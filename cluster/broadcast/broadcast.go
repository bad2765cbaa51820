// Package broadcast sends cache invalidations to the nodes of a cluster, and queries the nodes for
// reads in progress.
//
// Every node caches bucket records for a short time. A node that deletes a bucket notifies all
// other nodes, and waits until they have dropped the record before it responds to the client. If a
// node does not respond, the wait lasts until that node's cached copy has expired. A deleted bucket
// is therefore gone on all nodes, even during a network partition.
//
// A download runs to completion even if the object is deleted in the meantime. To allow this, all
// nodes are checked for active reads before shards are deleted.
package broadcast

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/proto/metapb"
)

const service = "holdfast.Notice"

// callTimeout is the timeout for one RPC. If a node does not acknowledge an invalidation in time,
// the caller waits for that node's cache entry to expire.
const callTimeout = time.Second

// Config configures a Broadcaster. All fields are required.
type Config struct {
	// Dialer provides connections to other nodes. It is implemented by *rpc.Pool.
	Dialer interface {
		Conn(address string) grpc.ClientConnInterface
	}
	// View returns the current view of the cluster.
	View func() *cluster.View
	// InvalidateBucket is called when another node has changed or deleted a bucket.
	InvalidateBucket func(bucket string)
	// InvalidateData is called after silently corrupted shards have been rebuilt. It receives the
	// IDs of the affected data.
	InvalidateData func(data []id.Data)
	// MarkSuspect is called when shards are inconsistent with each other and the corrupt shard
	// cannot be identified. It receives the IDs of the affected data.
	MarkSuspect func(data []id.Data)
	// ActiveReads returns the subset of the given data IDs that are being read by requests in this
	// process.
	ActiveReads func(data []id.Data) []id.Data
	// BucketCacheTTL is the longest time for which a node caches a bucket record.
	BucketCacheTTL time.Duration
}

// Broadcaster sends broadcasts to other nodes and handles broadcasts from them. It is safe for
// concurrent use.
type Broadcaster struct {
	cfg               Config
	changes, suspects retryQueue
	closed            sync.Once
	done              chan struct{}
}

// New returns a Broadcaster.
func New(cfg Config) (*Broadcaster, error) {
	if err := kind.Require("broadcast", cfg, "Dialer", "View", "InvalidateBucket", "InvalidateData", "MarkSuspect", "ActiveReads", "BucketCacheTTL"); err != nil {
		return nil, err
	}
	b := &Broadcaster{cfg: cfg, done: make(chan struct{})}
	b.changes, b.suspects = retryQueue{call: b.DataChanged, broadcaster: b}, retryQueue{call: b.DataSuspect, broadcaster: b}
	return b, nil
}

// Register adds the broadcast service to s.
func (b *Broadcaster) Register(s *rpc.Server) error {
	desc := &grpc.ServiceDesc{ServiceName: service, HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{
		rpc.Unary("BucketChanged", (*Broadcaster).handleBucketChanged), rpc.Unary("Reading", (*Broadcaster).handleActiveReads),
		rpc.Unary("DataChanged", (*Broadcaster).handleDataChanged), rpc.Unary("DataDoubted", (*Broadcaster).handleDataSuspect),
	}}
	return s.Handle(desc, b, map[string]rpc.Roles{"BucketChanged": rpc.Members, "Reading": rpc.Storage, "DataChanged": rpc.Members, "DataDoubted": rpc.Members})
}

func (b *Broadcaster) handleBucketChanged(_ context.Context, name *wrapperspb.StringValue) (*emptypb.Empty, error) {
	b.cfg.InvalidateBucket(name.Value)
	return &emptypb.Empty{}, nil
}

// BucketChanged notifies all other nodes that they must drop their cached record of the bucket. It
// returns only when no node can still have a stale record.
func (b *Broadcaster) BucketChanged(ctx context.Context, bucket string) error {
	until := time.NewTimer(b.cfg.BucketCacheTTL)
	defer until.Stop()
	// An unreachable node may still be serving clients from its cache.
	missed := slices.ContainsFunc(b.otherNodes(), func(n cluster.NodeView) bool { return !n.Alive })
	if err := b.callAll(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		_, err := rpc.Call[emptypb.Empty](ctx, conn, "/"+service+"/BucketChanged", wrapperspb.String(bucket))
		return err
	}); err == nil && !missed {
		return nil
	}
	select {
	case <-until.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// DataChanged notifies all other nodes that they must drop their cached blocks for the given data
// IDs. It is called after corrupt shards have been repaired. Nodes that run an older release ignore
// the notification and keep the blocks until they are evicted normally.
func (b *Broadcaster) DataChanged(ctx context.Context, ids []id.Data) error {
	return b.broadcastIDs(ctx, "DataChanged", ids)
}

// DataSuspect notifies all other nodes that the shards of the given data are inconsistent. A reader
// with the encryption key can then identify the corrupt shards.
func (b *Broadcaster) DataSuspect(ctx context.Context, ids []id.Data) error {
	return b.broadcastIDs(ctx, "DataDoubted", ids)
}

// broadcastIDs sends data IDs to all other live nodes. It ignores nodes that do not implement the
// method.
func (b *Broadcaster) broadcastIDs(ctx context.Context, method string, ids []id.Data) error {
	return b.callAll(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		_, err := rpc.Call[emptypb.Empty](ctx, conn, "/"+service+"/"+method, wrapperspb.Bytes(encodeIDs(ids)))
		if kind.Is(err, kind.NotImplemented) {
			return nil
		}
		return err
	})
}

func (b *Broadcaster) handleDataChanged(_ context.Context, req *wrapperspb.BytesValue) (*emptypb.Empty, error) {
	return handleDataIDs(req, func(all []id.Data) {
		b.suspects.cancel(all...)
		b.cfg.InvalidateData(all)
	})
}

func (b *Broadcaster) handleDataSuspect(_ context.Context, req *wrapperspb.BytesValue) (*emptypb.Empty, error) {
	return handleDataIDs(req, b.cfg.MarkSuspect)
}

func handleDataIDs(req *wrapperspb.BytesValue, handle func([]id.Data)) (*emptypb.Empty, error) {
	ids, err := decodeIDs(req.Value)
	if err == nil {
		handle(ids)
	}
	return &emptypb.Empty{}, err
}

// ActiveReads returns the subset of the given data IDs that are being read for a client on any
// node. It fails if a live node does not respond.
func (b *Broadcaster) ActiveReads(ctx context.Context, ids []id.Data) ([]id.Data, error) {
	read := b.cfg.ActiveReads(ids)
	question := wrapperspb.Bytes(encodeIDs(ids))
	var mu sync.Mutex
	err := b.callAll(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		a, err := rpc.Call[wrapperspb.BytesValue](ctx, conn, "/"+service+"/Reading", question)
		if err != nil {
			return err
		}
		theirs, err := decodeIDs(a.Value)
		mu.Lock()
		defer mu.Unlock()
		read = append(read, theirs...)
		return err
	})
	return read, err
}

func (b *Broadcaster) handleActiveReads(_ context.Context, req *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
	ids, err := decodeIDs(req.Value)
	if err != nil {
		return nil, err
	}
	return wrapperspb.Bytes(encodeIDs(b.cfg.ActiveReads(ids))), nil
}

// encodeIDs concatenates data IDs.
func encodeIDs(ids []id.Data) []byte {
	b := make([]byte, 0, len(ids)*id.Size)
	for _, d := range ids {
		b = append(b, d[:]...)
	}
	return b
}

func decodeIDs(b []byte) ([]id.Data, error) {
	if len(b)%id.Size != 0 {
		return nil, kind.New(kind.InvalidArgument, "broadcast: invalid data ID list length: %d bytes", len(b))
	}
	data := make([]id.Data, 0, len(b)/id.Size)
	for d := range slices.Chunk(b, id.Size) {
		data = append(data, id.Data(d))
	}
	return data, nil
}

// otherNodes returns all other nodes, except removed nodes that are no longer running.
func (b *Broadcaster) otherNodes() (nodes []cluster.NodeView) {
	for _, n := range b.cfg.View().Nodes {
		if !n.Local && n.PeerAddress != "" && (n.Alive || n.State != metapb.Node_GONE) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// callAll runs call concurrently for every other live node and returns the joined errors.
func (b *Broadcaster) callAll(ctx context.Context, call func(context.Context, grpc.ClientConnInterface) error) error {
	live := slices.DeleteFunc(b.otherNodes(), func(n cluster.NodeView) bool { return !n.Alive })
	var errs []error
	for _, r := range rpc.CallAll(ctx, live, callTimeout, func(ctx context.Context, n cluster.NodeView) (any, error) {
		return nil, call(ctx, b.cfg.Dialer.Conn(n.PeerAddress))
	}) {
		if r.Err != nil {
			errs = append(errs, fmt.Errorf("broadcast: call node %s: %w", r.Peer.ID, r.Err))
		}
	}
	return errors.Join(errs...)
}
