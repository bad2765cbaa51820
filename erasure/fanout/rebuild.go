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

// Rebuild reconstructs the missing shards of ref from the others and writes missing[i] to the
// drive to[i], which may be the one that held it. Where a block more than K can be read, it is
// decoded too and compared. If it differs, all blocks are read, and those that the others outvote are left out and reported. Where only K
// can be read, what is left of the missing shards is compared, and a difference is erasure.ErrContradiction. On an
// error some of the shards may have been written.
func (f *Fanout) Rebuild(ctx context.Context, ref Ref, missing []int, to []id.Drive) error {
	return f.rebuild(ctx, ref, missing, to, false)
}

// RebuildCompared is Rebuild that fails, with kind Unavailable, where only K blocks can be read. It is for shards that are not lost: one
// that was made from a wrong source must not take their place.
func (f *Fanout) RebuildCompared(ctx context.Context, ref Ref, missing []int, to []id.Drive) error {
	return f.rebuild(ctx, ref, missing, to, true)
}

func (f *Fanout) rebuild(ctx context.Context, ref Ref, missing []int, to []id.Drive, compared bool) error {
	if err := ref.validate(); err != nil {
		return err
	}
	if len(missing) != len(to) || len(missing) > ref.Layout.M {
		return kind.New(kind.InvalidArgument, "fanout: rebuild %s: %d shards of %s on %d drives", ref.Data, len(missing), ref.Layout.Scheme, len(to))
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
			return kind.New(kind.InvalidArgument, "fanout: rebuild %s: no shard %d, or twice", ref.Data, i)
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
	compared bool          // see RebuildCompared
	remains  []int         // missing shards of which blocks may be left
	old      []byte        // for such a block
	writers  []node.Writer // one a missing shard
}

// create opens the targets. A drive on which an abandoned write is still under way is refused: it hangs.
func (b *rebuild) create(ctx context.Context, to []id.Drive) error {
	f := b.g.f
	for j, i := range b.missing {
		drive, ok := f.cfg.Drives.Drive(to[j])
		if !ok || f.health.of(to[j]).stuck.Load() > 0 {
			return kind.New(kind.Unavailable, "fanout: rebuild %s: drive %s cannot be reached", b.g.ref.Data, to[j])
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

// plan wants K whole blocks and one more to check them with.
func (b *rebuild) plan(st *gather) {
	st.quota = min(b.g.layout.K+1, b.g.layout.Shards()-len(b.missing))
	st.hull = span{0, st.size}
}

// stripe decodes the missing blocks of one stripe and writes them.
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
		err = kind.New(kind.Unavailable, "too few shards can be read to compare them")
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

// compareRemains compares blocks that were made from exactly K with those that they replace. A shard with one rotten block has others, which
// may be all that shows a source to be wrong.
func (b *rebuild) compareRemains(ctx context.Context, st *gather, made [][]byte) error {
	for _, i := range slices.Clone(b.remains) {
		if b.old == nil {
			b.old = node.AllocBlock(st.size) // no later one is larger
		}
		s, old := &b.g.shards[i], b.old[:st.size]
		switch _, err := s.drive.ReadBlock(ctx, s.spec, st.n, 0, old); {
		case err == nil && !bytes.Equal(old, made[i]):
			return kind.Wrap(kind.Damaged, erasure.ErrContradiction, "shard %d has another block than the others give", i)
		case err != nil && !kind.Is(err, kind.Damaged):
			b.remains = slices.DeleteFunc(b.remains, func(j int) bool { return j == i })
		}
	}
	return nil
}

// dispute decodes the missing blocks of a stripe whose blocks contradict each other into made.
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
	if have <= g.layout.K { // they contradicted each other, and now there is nothing to compare
		return kind.Wrap(kind.Damaged, erasure.ErrContradiction, "%d of %d blocks can be read", have, len(blocks))
	}
	wrong, err := g.codec.Judge(blocks)
	if err != nil {
		return kind.Wrap(kind.Damaged, err, "%d of %d blocks can be read", st.quota, len(blocks))
	}
	for _, i := range wrong {
		blocks[i] = nil
		g.damaged(i, errOutvoted)
	}
	for _, i := range b.missing {
		blocks[i] = made[i][:0] // filled in place
	}
	if err := g.codec.Reconstruct(blocks, b.want); err != nil {
		return kind.Wrap(kind.Damaged, err, "decode")
	}
	return nil
}

// errOutvoted is what is wrong with a shard whose own checksums are right.
var errOutvoted = errors.New("it was stored with wrong bytes: it contradicts the other shards")

func (b *rebuild) commit(ctx context.Context) error {
	return b.all(func(j int) error { return b.writers[j].Commit(ctx) })
}

// all does a step for every missing shard at once.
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
