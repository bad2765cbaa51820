package fanout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
)

// Rebuild reconstructs the missing shards of ref and writes shard missing[i] to drive to[i], which
// may be its original drive. If it returns an error, some shards may already have been written.
//
// If more than K blocks of a stripe are readable, one extra block is used for verification. On a
// mismatch all blocks are read, and those outvoted by the others are excluded and reported. If only
// K blocks are readable, the result is compared with any surviving blocks of the missing shards,
// and a mismatch returns erasure.ErrContradiction.
func (f *Fanout) Rebuild(ctx context.Context, ref Ref, missing []int, to []id.Drive) error {
	return f.rebuild(ctx, ref, missing, to, false)
}

// RebuildVerified is like Rebuild, but fails with kind.Unavailable if only K blocks of a stripe are
// readable. Use it for shards that are not lost, which must not be replaced by a shard built from a
// corrupt source.
func (f *Fanout) RebuildCompared(ctx context.Context, ref Ref, missing []int, to []id.Drive) error {
	return f.rebuild(ctx, ref, missing, to, true)
}

func (f *Fanout) rebuild(ctx context.Context, ref Ref, missing []int, to []id.Drive, compared bool) error {
	if err := ref.validate(); err != nil {
		return err
	}
	if len(missing) != len(to) || len(missing) > ref.Layout.M {
		return kind.New(kind.InvalidArgument, "fanout: rebuild %s: invalid request for %d shards of scheme %s with %d target drives", ref.Data, len(missing), ref.Layout.Scheme, len(to))
	}
	if len(missing) == 0 {
		return nil
	}
	g, stop, err := f.newGet(ctx, ref)
	if err != nil {
		return err
	}
	defer stop()
	b := &rebuild{g: g, missing: missing, want: make([]bool, len(g.shards)), compared: compared}
	for _, i := range missing {
		if i < 0 || i >= len(g.shards) || b.want[i] {
			return kind.New(kind.InvalidArgument, "fanout: rebuild %s: shard index %d is out of range or duplicated", ref.Data, i)
		}
		b.want[i] = true
		if s := &g.shards[i]; !s.dead && !s.drive.Status().Out {
			b.remains = append(b.remains, i)
		}
		g.shards[i].dead, g.shards[i].unreachable = true, false
	}
	defer b.abort()
	if err := b.create(ctx, to); err != nil {
		return err
	}
	if n := ref.Layout.Stripes(); n > 0 {
		err := g.each(ctx, 0, n-1, b.plan, func(st *gather) error { return b.stripe(ctx, st) })
		if err != nil {
			return err
		}
	}
	return b.commit(ctx)
}

type rebuild struct {
	g        *get
	missing  []int
	want     []bool
	compared bool          // see RebuildVerified
	remains  []int         // missing shards that may still have readable blocks
	old      []byte        // buffer for reading those blocks
	writers  []node.Writer // one per missing shard
}

// createWriters opens a writer on each target drive. It rejects a drive with an outstanding
// abandoned write, because that drive is hung.
func (b *rebuild) create(ctx context.Context, to []id.Drive) error {
	f := b.g.f
	for j, i := range b.missing {
		drive, ok := f.cfg.Drives.Drive(to[j])
		if !ok || f.health.of(to[j]).stuck.Load() > 0 {
			return kind.New(kind.Unavailable, "fanout: rebuild %s: drive %s is unreachable", b.g.ref.Data, to[j])
		}
		w, err := drive.Create(ctx, b.g.shards[i].spec)
		if err != nil {
			return fmt.Errorf("fanout: rebuild %s: drive %s: %w", b.g.shards[i].spec.Shard, to[j], err)
		}
		b.writers = append(b.writers, w)
	}
	return nil
}

func (b *rebuild) abort() {
	for _, w := range b.writers {
		w.Abort()
	}
}

// planStripe requests K whole blocks, plus one for verification if available.
func (b *rebuild) plan(st *gather) {
	st.quota = min(b.g.layout.K+1, b.g.layout.Shards()-len(b.missing))
	st.hull = span{0, st.size}
}

// rebuildStripe decodes and writes the missing blocks of one stripe.
func (b *rebuild) stripe(ctx context.Context, st *gather) error {
	g := b.g
	blocks := make([][]byte, len(g.shards))
	want := slices.Clone(b.want)
	check, checkBlock, have := -1, []byte(nil), 0
	g.mu.Lock()
	for i := range g.shards {
		r := st.find(i, st.hull, arrived)
		switch {
		case r == nil:
		case have < g.layout.K:
			blocks[i] = r.bytes()
			have++
		case check < 0:
			check, checkBlock, want[i] = i, r.bytes(), true
		}
	}
	g.mu.Unlock()
	for i := range blocks {
		if want[i] {
			st.own[i] = st.buffer(st.size)
			blocks[i] = *st.own[i].block
		}
	}
	if err := g.codec.Reconstruct(blocks, want); err != nil {
		return kind.Wrap(kind.Damaged, err, "fanout: rebuild stripe %d of %s", st.n, g.ref.Data)
	}
	var err error
	switch {
	case check < 0 && b.compared:
		err = kind.New(kind.Unavailable, "too few shards are readable to verify the rebuild")
	case check < 0:
		err = b.compareRemains(ctx, st, blocks)
	case !bytes.Equal(blocks[check], checkBlock):
		err = b.dispute(ctx, st.n, blocks)
	}
	if err != nil {
		return fmt.Errorf("fanout: rebuild stripe %d of %s: %w", st.n, g.ref.Data, err)
	}
	return b.all(func(j int) error {
		block := blocks[b.missing[j]]
		return b.writers[j].WriteBlock(ctx, block, node.SumOf(block))
	})
}

// compareWithOldBlocks compares blocks that were decoded from exactly K sources with the blocks
// that they replace. A shard with one corrupt block still has intact ones, and they may be the only
// evidence that a source is corrupt.
func (b *rebuild) compareRemains(ctx context.Context, st *gather, made [][]byte) error {
	for _, i := range slices.Clone(b.remains) {
		if b.old == nil {
			b.old = node.AllocBlock(st.size) // the first block is the largest
		}
		s, old := &b.g.shards[i], b.old[:st.size]
		switch _, err := s.drive.ReadBlock(ctx, s.spec, st.n, 0, old); {
		case err == nil && !bytes.Equal(old, made[i]):
			return kind.Wrap(kind.Damaged, erasure.ErrContradiction, "existing block of shard %d differs from the decoded block", i)
		case err != nil && !kind.Is(err, kind.Damaged):
			b.remains = slices.DeleteFunc(b.remains, func(j int) bool { return j == i })
		}
	}
	return nil
}

// decodeInconsistentStripe reads all blocks of an inconsistent stripe, excludes the corrupt ones,
// and decodes the missing blocks into rebuilt.
func (b *rebuild) dispute(ctx context.Context, n int, made [][]byte) error {
	g := b.g
	st := g.prepare(n, func(st *gather) {
		st.quota = len(g.shards) - len(b.missing)
		st.hull = span{0, st.size}
	})
	g.begin(st)
	defer st.release()
	if err := g.await(ctx, st); err != nil {
		return err
	}
	if err := st.settle(); err != nil {
		return err
	}
	blocks, have := make([][]byte, len(g.shards)), 0
	g.mu.Lock()
	for i := range blocks {
		if r := st.find(i, st.hull, arrived); r != nil {
			blocks[i] = r.bytes()
			have++
		}
	}
	g.mu.Unlock()
	if have <= g.layout.K { // The blocks were inconsistent, and too few are readable now to identify the corrupt one.
		return kind.Wrap(kind.Damaged, erasure.ErrContradiction, "only %d of %d blocks are readable", have, len(blocks))
	}
	wrong, err := g.codec.Judge(blocks)
	if err != nil {
		return kind.Wrap(kind.Damaged, err, "cannot identify the corrupt block with %d of %d blocks readable", st.quota, len(blocks))
	}
	for _, i := range wrong {
		blocks[i] = nil
		g.damaged(i, errOutvoted)
	}
	for _, i := range b.missing {
		blocks[i] = made[i][:0] // decoded in place
	}
	if err := g.codec.Reconstruct(blocks, b.want); err != nil {
		return kind.Wrap(kind.Damaged, err, "decode")
	}
	return nil
}

// errInconsistentShard is reported for a shard that has valid checksums but is outvoted by the
// other shards.
var errOutvoted = errors.New("silent corruption: shard is inconsistent with the other shards")

func (b *rebuild) commit(ctx context.Context) error {
	return b.all(func(j int) error { return b.writers[j].Commit(ctx) })
}

// forEachMissing calls step concurrently for each missing shard, and returns the first error.
func (b *rebuild) all(step func(j int) error) error {
	errs := make([]error, len(b.missing))
	var wg sync.WaitGroup
	for j := 1; j < len(b.missing); j++ {
		wg.Go(func() { errs[j] = step(j) })
	}
	errs[0] = step(0)
	wg.Wait()
	for j, err := range errs {
		if err != nil {
			return fmt.Errorf("fanout: rebuild %s: %w", b.g.shards[b.missing[j]].spec.Shard, err)
		}
	}
	return nil
}
