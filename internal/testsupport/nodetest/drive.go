package nodetest

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/node/sketch"
)

// Drive is an in-memory node.Drive with fault injection (see faults.go). It copies blocks on write
// and verifies them on read.
type Drive struct {
	name id.Drive

	mu          sync.Mutex
	shards      map[node.Shard]*storedShard
	openWriters int // writers that are neither committed nor aborted
	faults      [numOps]fault
	calls       [numOps]int
	offline     bool
	rotational  bool
}

// storedShard is a committed shard. The checksum of each block covers the payload, the block number
// and the shard ID.
type storedShard struct {
	spec   node.Spec
	blocks [][]byte
	sums   []uint64
}

// NewDrive creates an empty in-memory drive.
func NewDrive(driveID id.Drive) *Drive {
	return &Drive{name: driveID, shards: make(map[node.Shard]*storedShard)}
}

func blockChecksum(s node.Shard, n int, payload []byte) uint64 {
	var name [id.Size + 1 + 8]byte
	copy(name[:], s.Data[:])
	name[id.Size] = s.Index
	binary.BigEndian.PutUint64(name[id.Size+1:], uint64(n))
	return xxh3.HashSeed(payload, xxh3.Hash(name[:]))
}

// Create implements node.Drive.
func (d *Drive) Create(ctx context.Context, spec node.Spec) (node.Writer, error) {
	if err := d.injectFaults(ctx, Create); err != nil {
		return nil, err
	}
	if spec.BlockLen == 0 || spec.BlockLen > node.MaxBlockLen || spec.K == 0 || int(spec.K)+int(spec.M) > node.MaxShards || int(spec.Index) >= int(spec.K)+int(spec.M) {
		return nil, kind.New(kind.InvalidArgument, "nodetest: shard %s: invalid geometry", spec.Shard)
	}
	d.mu.Lock()
	d.openWriters++
	d.mu.Unlock()
	return &writer{d: d, s: &storedShard{spec: spec}}, nil
}

type writer struct {
	d    *Drive
	s    *storedShard
	done bool
}

func (w *writer) WriteBlock(ctx context.Context, block []byte, sum uint64) error {
	n := len(w.s.blocks)
	if w.done || n >= w.s.spec.Blocks() || len(block) != w.s.spec.BlockSize(n) {
		return kind.New(kind.InvalidArgument, "nodetest: shard %s: unexpected block %d of %d bytes", w.s.spec.Shard, n, len(block))
	}
	if err := w.d.injectFaults(ctx, Write); err != nil {
		return err
	}
	kept := bytes.Clone(block)
	if node.Checksum(kept) != sum {
		return kind.New(kind.Unavailable, "nodetest: shard %s: block %d does not match the sender's checksum", w.s.spec.Shard, n)
	}
	w.s.blocks = append(w.s.blocks, kept)
	w.s.sums = append(w.s.sums, blockChecksum(w.s.spec.Shard, n, block))
	if full := block[:cap(block)]; len(full)-len(block) >= node.BlockTrailer {
		for i := range node.BlockTrailer { // overwrite the trailer space, as a real drive may
			full[len(block)+i] = 0xEE
		}
	}
	return nil
}

func (w *writer) Commit(ctx context.Context) error {
	if w.done || len(w.s.blocks) != w.s.spec.Blocks() {
		return kind.New(kind.InvalidArgument, "nodetest: shard %s: cannot commit after %d blocks", w.s.spec.Shard, len(w.s.blocks))
	}
	if err := w.d.injectFaults(ctx, Commit); err != nil {
		return err
	}
	w.d.mu.Lock()
	defer w.d.mu.Unlock()
	w.done = true
	w.d.openWriters--
	w.d.shards[w.s.spec.Shard] = w.s
	return nil
}

func (w *writer) Abort() {
	if w.done {
		return
	}
	w.done = true
	w.d.mu.Lock()
	w.d.openWriters--
	w.d.mu.Unlock()
}

func (d *Drive) getShard(s node.Shard) (*storedShard, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if st := d.shards[s]; st != nil {
		return st, nil
	}
	return nil, kind.New(kind.NotFound, "nodetest: shard %s not found", s)
}

func (st *storedShard) verifyBlock(s node.Shard, n int) error {
	if n >= len(st.blocks) || blockChecksum(s, n, st.blocks[n]) != st.sums[n] {
		return kind.New(kind.Corrupt, "nodetest: block %d of shard %s is corrupt", n, s)
	}
	return nil
}

// ReadBlock implements node.Drive.
func (d *Drive) ReadBlock(ctx context.Context, want node.Spec, n, off int, dst []byte) (sum uint64, err error) {
	if err := d.injectFaults(ctx, Read); err != nil {
		return 0, err
	}
	st, err := d.getShard(want.Shard)
	if err != nil {
		return 0, err
	}
	if st.spec != want {
		return 0, kind.New(kind.Corrupt, "nodetest: shard %s is stored with a different geometry", want.Shard)
	}
	if n < 0 || n >= want.Blocks() || off < 0 || off+len(dst) > want.BlockSize(n) {
		return 0, kind.New(kind.InvalidArgument, "nodetest: shard %s: read of block %d is out of range", want.Shard, n)
	}
	if err := st.verifyBlock(want.Shard, n); err != nil {
		return 0, err
	}
	copy(dst, st.blocks[n][off:])
	return node.Checksum(dst), nil
}

// Stat implements node.Drive.
func (d *Drive) Stat(ctx context.Context, s node.Shard) (node.Spec, error) {
	if err := d.injectFaults(ctx, Stat); err != nil {
		return node.Spec{}, err
	}
	st, err := d.getShard(s)
	if err != nil {
		return node.Spec{}, err
	}
	return st.spec, nil
}

// Verify implements node.Drive.
func (d *Drive) Verify(ctx context.Context, s node.Shard, digest *sketch.Sketch) error {
	if err := d.injectFaults(ctx, Verify); err != nil {
		return err
	}
	st, err := d.getShard(s)
	if err != nil {
		return err
	}
	if st.spec.Shard != s {
		return kind.New(kind.Corrupt, "nodetest: shard %s: stored record belongs to a different shard", s)
	}
	digest.Reset()
	for n := range st.spec.Blocks() {
		if err := st.verifyBlock(s, n); err != nil {
			return err
		}
		digest.Add(st.blocks[n])
	}
	return nil
}

// Prefetch implements node.Drive. There is nothing to read, because the shards are in memory.
func (d *Drive) Prefetch(ctx context.Context, _ []node.Shard) error {
	return d.injectFaults(ctx, Prefetch)
}

// Delete implements node.Drive.
func (d *Drive) Delete(ctx context.Context, shards []node.Shard) error {
	if err := d.injectFaults(ctx, Delete); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range shards {
		delete(d.shards, s)
	}
	return nil
}

// List implements node.Drive.
func (d *Drive) List(ctx context.Context, after node.Shard, limit int) ([]node.Spec, error) {
	if err := d.injectFaults(ctx, List); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var specs []node.Spec
	for s, st := range d.shards {
		if compareShards(s, after) > 0 {
			spec := st.spec
			spec.Shard = s
			specs = append(specs, spec)
		}
	}
	slices.SortFunc(specs, func(a, b node.Spec) int { return compareShards(a.Shard, b.Shard) })
	return specs[:min(limit, len(specs))], nil
}

func compareShards(a, b node.Shard) int {
	if c := bytes.Compare(a.Data[:], b.Data[:]); c != 0 {
		return c
	}
	return int(a.Index) - int(b.Index)
}

// Status implements node.Drive.
func (d *Drive) Status() node.Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	return node.Status{ID: d.name, Path: "memory", Out: d.offline, TotalBytes: 1 << 40, FreeBytes: 1 << 40, Shards: int64(len(d.shards)), Rotational: d.rotational}
}

// SetRotational makes the drive report that it is on a hard disk.
func (d *Drive) SetRotational() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rotational = true
}
