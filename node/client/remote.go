package client

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/node"
	"holdfast/node/messages"
	"holdfast/node/sketch"
	"holdfast/proto/nodepb"
)

// Remote is a client for a drive on another node. It is safe for concurrent use.
type Remote struct {
	cfg  Config
	conn grpc.ClientConnInterface // used for all calls except block transfers
	// Background work has separate slots. It can wait a long time for a busy drive, and would
	// otherwise block client requests.
	client, background transferSlots
	status             atomic.Pointer[node.Status]
	hasStatus          atomic.Bool // whether SetStatus has been called
	reachable          atomic.Pointer[reachability]
}

var _ node.Drive = (*Remote)(nil)

// transferSlots limits the block transfers in flight.
type transferSlots struct{ reads, writes chan struct{} }

func newTransferSlots(reads, writes int) transferSlots {
	return transferSlots{make(chan struct{}, reads), make(chan struct{}, writes)}
}

func (r *Remote) slotsFor(ctx context.Context) transferSlots {
	if node.IsBackground(ctx) {
		return r.background
	}
	return r.client
}

// NewRemote creates a client for a drive on another node, without connecting to it. Until SetStatus
// is called, Status reports the drive as offline, but calls are still attempted.
func NewRemote(cfg Config) (*Remote, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	r := &Remote{
		cfg: cfg, conn: cfg.Pool.Conn(cfg.Address),
		client:     newTransferSlots(cfg.MaxReads, cfg.MaxWrites),
		background: newTransferSlots(cfg.MaxReads, node.MaxBackgroundWrites),
	}
	r.status.Store(&node.Status{ID: cfg.Drive, Out: true, Reason: "no status received from its node yet"})
	r.reachable.Store(newReachability())
	return r, nil
}

// Status implements node.Drive. It returns the status most recently passed to SetStatus.
func (r *Remote) Status() node.Status { return *r.status.Load() }

// SetStatus records the status reported by the drive's node.
func (r *Remote) SetStatus(s node.Status) {
	s.ID = r.cfg.Drive
	r.status.Store(&s)
	r.hasStatus.Store(true)
}

// checkOnline returns an error if the drive is known to be offline. This lets calls fail without
// waiting for a timeout.
func (r *Remote) checkOnline() error {
	if s := r.status.Load(); s.Out && r.hasStatus.Load() {
		return kind.New(kind.Unavailable, "client: drive %s at %s is offline: %s", r.cfg.Drive, r.cfg.Address, s.Reason)
	}
	return nil
}

// callUnary calls a unary method of the shard service with a timeout.
func callUnary[A any](ctx context.Context, r *Remote, timeout time.Duration, method string, req any) (response *A, err error) {
	if err := r.checkOnline(); err != nil {
		return nil, err
	}
	err = r.call(ctx, timeout, func(ctx context.Context) (err error) {
		response, err = rpc.Call[A](ctx, r.conn, messages.FullMethodName(method), req)
		return err
	})
	return response, err
}

// Stat implements node.Drive.
func (r *Remote) Stat(ctx context.Context, s node.Shard) (node.Spec, error) {
	a, err := callUnary[nodepb.Spec](ctx, r, r.cfg.CallTimeout, messages.Stat, r.shardRequest(s))
	if err != nil {
		return node.Spec{}, err
	}
	return r.decodeSpec(a)
}

func (r *Remote) shardRequest(s node.Shard) *nodepb.ShardRequest {
	return &nodepb.ShardRequest{Drive: r.cfg.Drive[:], Shard: messages.FromShard(s)}
}

// decodeSpec converts a spec received from the peer. An invalid spec indicates a faulty peer, so it
// is reported as kind.Unavailable.
func (r *Remote) decodeSpec(msg *nodepb.Spec) (node.Spec, error) {
	s, err := messages.ToSpec(msg)
	if err != nil {
		return node.Spec{}, kind.Wrap(kind.Unavailable, err, "client: invalid response from the node at %s", r.cfg.Address)
	}
	return s, nil
}

// Verify implements node.Drive.
func (r *Remote) Verify(ctx context.Context, s node.Shard, digest *sketch.Sketch) error {
	q := r.shardRequest(s)
	if digest != nil {
		q.Seed = digest.Seed
	}
	a, err := callUnary[nodepb.Verified](ctx, r, r.cfg.VerifyTimeout, messages.Verify, q)
	if err != nil || digest == nil {
		return err
	}
	return digest.SetBytes(a.GetSketch())
}

// Prefetch implements node.Drive. Shards beyond the limit of one request are ignored.
func (r *Remote) Prefetch(ctx context.Context, shards []node.Shard) error {
	q := &nodepb.PrefetchRequest{Drive: r.cfg.Drive[:]}
	for _, s := range shards[:min(len(shards), messages.MaxPageSize)] {
		q.Shards = append(q.Shards, messages.FromShard(s))
	}
	_, err := callUnary[nodepb.Empty](ctx, r, r.cfg.VerifyTimeout, messages.Prefetch, q)
	return err
}

// Delete implements node.Drive. Long lists are split into several calls.
func (r *Remote) Delete(ctx context.Context, shards []node.Shard) error {
	for len(shards) > 0 {
		page := shards[:min(len(shards), messages.MaxPageSize)]
		shards = shards[len(page):]
		q := &nodepb.DeleteRequest{Drive: r.cfg.Drive[:], Shards: make([]*nodepb.Shard, len(page))}
		for i, s := range page {
			q.Shards[i] = messages.FromShard(s)
		}
		if _, err := callUnary[nodepb.Empty](ctx, r, r.cfg.CallTimeout, messages.Delete, q); err != nil {
			return err
		}
	}
	return nil
}

// List implements node.Drive. It makes one call per page of results.
func (r *Remote) List(ctx context.Context, after node.Shard, limit int) ([]node.Spec, error) {
	var specs []node.Spec
	for len(specs) < limit {
		want := min(limit-len(specs), messages.MaxPageSize)
		q := &nodepb.ListRequest{Drive: r.cfg.Drive[:], Limit: uint32(want)}
		if after != (node.Shard{}) {
			q.After = messages.FromShard(after)
		}
		page, err := callUnary[nodepb.Specs](ctx, r, r.cfg.CallTimeout, messages.List, q)
		if err != nil {
			return nil, err
		}
		for _, m := range page.GetSpecs() {
			s, err := r.decodeSpec(m)
			if err != nil {
				return nil, err
			}
			specs = append(specs, s)
		}
		if len(page.GetSpecs()) < want {
			break
		}
		after = specs[len(specs)-1].Shard
	}
	return specs, nil
}

// ReadBlock implements node.Drive. It verifies the received data against the checksum sent by the
// drive.
func (r *Remote) ReadBlock(ctx context.Context, want node.Spec, n, off int, dst []byte) (sum uint64, err error) {
	if n < 0 || n >= want.Blocks() || off < 0 || off+len(dst) > want.BlockSize(n) {
		return 0, kind.New(kind.InvalidArgument, "client: invalid byte range %d-%d for block %d of shard %s", off, off+len(dst), n, want.Shard)
	}
	if err := r.checkOnline(); err != nil {
		return 0, err
	}
	var answer nodepb.ReadAnswer
	a := rpc.Bulk{Message: &answer, Room: func(got int) ([]byte, error) {
		if got != len(dst) {
			return nil, kind.New(kind.Unavailable, "client: the node at %s returned %d bytes, want %d", r.cfg.Address, got, len(dst))
		}
		return dst, nil
	}}
	x := r.cfg.Pool.Exchange(r.cfg.Address, messages.FullMethodName(messages.Read))
	q := &nodepb.ReadRequest{
		Drive: r.cfg.Drive[:], Want: messages.FromSpec(want), Block: uint32(n), Off: uint32(off), Len: uint32(len(dst)),
		Background: node.IsBackground(ctx),
		ReadEnd:    uint32(node.ReadEnd(ctx)),
	}
	err = r.transfer(ctx, r.cfg.BlockTimeout, r.slotsFor(ctx).reads, func(ctx context.Context) error { return x.Do(ctx, q, &a) })
	if err == nil && len(a.Data) != len(dst) {
		_, err = a.Room(0)
	}
	x.Close(err == nil)
	if err != nil {
		return 0, err
	}
	sum = node.Checksum(dst)
	if answer.Sum != nil && *answer.Sum != sum {
		return 0, fmt.Errorf("client: %s: checksum mismatch in block %d received from drive %s at %s; if this recurs, check the memory and network of both nodes",
			want.Shard, n, r.cfg.Drive, r.cfg.Address)
	}
	return sum, nil
}

// acquireSlot waits until a concurrency slot is free or ctx is done.
func (r *Remote) acquireSlot(ctx context.Context, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return contextError(ctx, "client: waiting for a free transfer slot (limit %d) for drive %s at %s", cap(slots), r.cfg.Drive, r.cfg.Address)
	}
}

// contextError wraps ctx.Err as kind.Timeout or kind.Canceled.
func contextError(ctx context.Context, format string, args ...any) error {
	k := kind.Canceled
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		k = kind.Timeout
	}
	return kind.Wrap(k, ctx.Err(), format, args...)
}

// Report is a node's response to FetchReport. It holds the status of each drive and the node's
// current time.
type Report struct {
	Drives []node.Status
	Clock  time.Time     // the node's current time; zero if its version does not report it
	Links  *nodepb.Links // nil if its version does not report them
}

// pollPadding is the number of bytes that are added to a poll and its response. It exceeds the
// largest common MTU, 9,216, so that a poll fails on a link that drops large packets.
const pollPadding = 9500

// FetchReport sends this node's links to another node, and returns the report of that node.
func FetchReport(ctx context.Context, conn grpc.ClientConnInterface, links *nodepb.Links) (Report, error) {
	req := &nodepb.Poll{Links: links, Padding: make([]byte, pollPadding)}
	a, err := rpc.Call[nodepb.Statuses](ctx, conn, messages.FullMethodName(messages.Drives), req)
	if err != nil {
		return Report{}, err
	}
	r := Report{Drives: make([]node.Status, len(a.GetDrives())), Links: a.GetLinks()}
	for i, m := range a.GetDrives() {
		if r.Drives[i], err = messages.ToStatus(m); err != nil {
			return Report{}, kind.Wrap(kind.Unavailable, err, "client: invalid drive status in response")
		}
	}
	if ms := a.GetClockMs(); ms != 0 {
		r.Clock = time.UnixMilli(ms)
	}
	return r, nil
}
