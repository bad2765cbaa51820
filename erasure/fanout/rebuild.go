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

// Rebuild reconstructs the missing shards of ref and writes shard missing[i] to the drive
// targets[i], which may be the shard's original drive. If Rebuild returns an error, some shards may
// already have been written.
//
// If more than K blocks of a stripe are readable, one extra block is used for verification. On a
// mismatch all blocks are read, and blocks that disagree with the majority are excluded and
// reported. If only K blocks are readable, the result is compared with any surviving blocks of the
// missing shards, and a mismatch returns erasure.ErrInconsistentShards.
func (f *Fanout) Rebuild(ctx context.Context, ref Ref, missing []int, targets []id.Drive) error {
	return f.rebuild(ctx, ref, missing, targets, verifyIfPossible)
}

// RebuildVerified is like Rebuild, but fails with kind.Unavailable if only K blocks of a stripe are
// readable. Use it to replace shards that still exist, so that a good shard is never replaced by
// one decoded from corrupt blocks.
func (f *Fanout) RebuildVerified(ctx context.Context, ref Ref, missing []int, targets []id.Drive) error {
	return f.rebuild(ctx, ref, missing, targets, verifyRequired)
}

// RebuildAndCheck is like Rebuild, but also checks all other shards in the same pass. It reads each
// of them once, and commits nothing unless all of their blocks are readable and consistent. It does
// not try to identify a corrupt shard.
func (f *Fanout) RebuildAndCheck(ctx context.Context, ref Ref, missing []int, targets []id.Drive) error {
	return f.rebuild(ctx, ref, missing, targets, verifyAll)
}

// verifyMode determines how many blocks of each stripe a rebuild compares.
type verifyMode int

const (
	verifyIfPossible verifyMode = iota // see Rebuild
	verifyRequired                     // see RebuildVerified
	verifyAll                          // see RebuildAndCheck
)

func (f *Fanout) rebuild(ctx context.Context, ref Ref, missing []int, targets []id.Drive, mode verifyMode) error {
	if err := ref.validate(); err != nil {
		return err
	}
	if len(missing) != len(targets) || len(missing) > ref.Layout.M {
		return kind.New(kind.InvalidArgument, "fanout: rebuild %s: invalid request for %d shards (scheme %s, %d targets)", ref.Data, len(missing), ref.Layout.Scheme, len(targets))
	}
	if len(missing) == 0 {
		return nil
	}
	g, stop, err := f.newGetOp(ctx, ref)
	if err != nil {
		return err
	}
	defer stop()
	b := &rebuildOp{g: g, missing: missing, want: make([]bool, len(g.shards)), mode: mode}
	for _, i := range missing {
		if i < 0 || i >= len(g.shards) || b.want[i] {
			return kind.New(kind.InvalidArgument, "fanout: rebuild %s: shard index %d is out of range or duplicated", ref.Data, i)
		}
		b.want[i] = true
		if s := &g.shards[i]; !s.unusable && !s.drive.Status().Out {
			b.partlyReadable = append(b.partlyReadable, i)
		}
		g.shards[i].unusable, g.shards[i].unreachable = true, false
	}
	defer b.abort()
	if err := b.createWriters(ctx, targets); err != nil {
		return err
	}
	if n := ref.Layout.Stripes(); n > 0 {
		err := g.forEachStripe(ctx, 0, n-1, b.planStripe, func(st *stripeFetch) error { return b.rebuildStripe(ctx, st) })
		if err != nil {
			return err
		}
	}
	return b.commit(ctx)
}

type rebuildOp struct {
	g              *getOp
	missing        []int
	want           []bool
	mode           verifyMode
	partlyReadable []int         // missing shards that may still have readable blocks
	oldBlock       []byte        // buffer for reading the blocks of partlyReadable shards
	writers        []node.Writer // one per missing shard
}

// createWriters opens a writer on each target drive. It rejects a drive with an outstanding
// abandoned write, because that drive is hung.
func (o *rebuildOp) createWriters(ctx context.Context, targets []id.Drive) error {
	f := o.g.f
	for j, i := range o.missing {
		drive, ok := f.cfg.Drives.Drive(targets[j])
		if !ok || f.health.forDrive(targets[j]).abandonedWrites.Load() > 0 {
			return kind.New(kind.Unavailable, "fanout: rebuild %s: drive %s is unreachable", o.g.ref.Data, targets[j])
		}
		w, err := drive.Create(ctx, o.g.shards[i].spec)
		if err != nil {
			return fmt.Errorf("fanout: rebuild %s: drive %s: %w", o.g.shards[i].spec.Shard, targets[j], err)
		}
		o.writers = append(o.writers, w)
	}
	return nil
}

func (o *rebuildOp) abort() {
	for _, w := range o.writers {
		w.Abort()
	}
}

// planStripe requests K whole blocks, plus the blocks for verification.
func (o *rebuildOp) planStripe(st *stripeFetch) {
	if st.quota = o.g.layout.Shards() - len(o.missing); o.mode != verifyAll {
		st.quota = min(st.quota, o.g.layout.K+1)
	}
	st.decodeSpan = span{0, st.size}
}

// rebuildStripe decodes and writes the missing blocks of one stripe.
func (o *rebuildOp) rebuildStripe(ctx context.Context, st *stripeFetch) error {
	g := o.g
	blocks := make([][]byte, len(g.shards))
	want := slices.Clone(o.want)
	extra, have := make([][]byte, len(g.shards)), 0 // extra holds the blocks beyond the first K
	g.mu.Lock()
	for i := range g.shards {
		r := st.findRead(i, st.decodeSpan, readArrived)
		switch {
		case r == nil:
			continue
		case have < g.layout.K:
			blocks[i] = r.bytes()
		default:
			extra[i], want[i] = r.bytes(), true
		}
		have++
	}
	g.mu.Unlock()
	if others := len(g.shards) - len(o.missing); o.mode == verifyAll && have < others {
		return kind.New(kind.Unavailable, "fanout: rebuild stripe %d of %s: only %d of %d blocks are readable", st.n, g.ref.Data, have, others)
	}
	for i := range blocks {
		if want[i] {
			st.decoded[i] = st.allocBuffer(st.size)
			blocks[i] = *st.decoded[i].block
		}
	}
	if err := g.codec.Reconstruct(blocks, want); err != nil {
		return kind.Wrap(kind.Corrupt, err, "fanout: rebuild stripe %d of %s", st.n, g.ref.Data)
	}
	var err error
	switch {
	case have == g.layout.K && o.mode == verifyRequired:
		err = kind.New(kind.Unavailable, "too few shards are readable to verify the rebuild")
	case have == g.layout.K:
		err = o.compareWithOldBlocks(ctx, st, blocks)
	case slices.EqualFunc(extra, blocks, func(read, decoded []byte) bool { return read == nil || bytes.Equal(read, decoded) }):
	case o.mode == verifyAll:
		err = kind.Wrap(kind.Corrupt, erasure.ErrInconsistentShards, "compare %d blocks", have)
	default:
		err = o.decodeInconsistentStripe(ctx, st.n, blocks)
	}
	if err != nil {
		return fmt.Errorf("fanout: rebuild stripe %d of %s: %w", st.n, g.ref.Data, err)
	}
	return o.forEachMissingShard(func(j int) error {
		block := blocks[o.missing[j]]
		return o.writers[j].WriteBlock(ctx, block, node.Checksum(block))
	})
}

// compareWithOldBlocks compares rebuilt blocks with the old blocks that they replace. It is used
// when the blocks were decoded from exactly K source shards. A damaged shard can still have intact
// blocks, and these may be the only evidence that one of the sources is corrupt.
func (o *rebuildOp) compareWithOldBlocks(ctx context.Context, st *stripeFetch, rebuilt [][]byte) error {
	for _, i := range slices.Clone(o.partlyReadable) {
		if o.oldBlock == nil {
			o.oldBlock = node.AllocBlock(st.size) // the first block is the largest
		}
		s, old := &o.g.shards[i], o.oldBlock[:st.size]
		switch _, err := s.drive.ReadBlock(ctx, s.spec, st.n, 0, old); {
		case err == nil && !bytes.Equal(old, rebuilt[i]):
			return kind.Wrap(kind.Corrupt, erasure.ErrInconsistentShards, "existing block of shard %d differs from the decoded block", i)
		case err != nil && !kind.Is(err, kind.Corrupt):
			o.partlyReadable = slices.DeleteFunc(o.partlyReadable, func(j int) bool { return j == i })
		}
	}
	return nil
}

// decodeInconsistentStripe reads all blocks of an inconsistent stripe, excludes the corrupt ones,
// and decodes the missing blocks into the rebuilt slice.
func (o *rebuildOp) decodeInconsistentStripe(ctx context.Context, n int, rebuilt [][]byte) error {
	g := o.g
	st := g.newFetch(n, func(st *stripeFetch) {
		st.quota = len(g.shards) - len(o.missing)
		st.decodeSpan = span{0, st.size}
	})
	g.startFetch(st)
	defer st.release()
	if err := g.awaitStripe(ctx, st); err != nil {
		return err
	}
	if err := st.assemble(); err != nil {
		return err
	}
	blocks, have := make([][]byte, len(g.shards)), 0
	g.mu.Lock()
	for i := range blocks {
		if r := st.findRead(i, st.decodeSpan, readArrived); r != nil {
			blocks[i] = r.bytes()
			have++
		}
	}
	g.mu.Unlock()
	if have <= g.layout.K { // The blocks were inconsistent, and too few are readable now to identify the corrupt one.
		return kind.Wrap(kind.Corrupt, erasure.ErrInconsistentShards, "only %d of %d blocks are readable", have, len(blocks))
	}
	corrupt, err := g.codec.FindCorruptBlocks(blocks)
	if err != nil {
		return kind.Wrap(kind.Corrupt, err, "cannot identify the corrupt block: %d of %d blocks are readable", st.quota, len(blocks))
	}
	for _, i := range corrupt {
		blocks[i] = nil
		g.reportDamage(i, errInconsistentShard)
	}
	for _, i := range o.missing {
		blocks[i] = rebuilt[i][:0] // decoded in place
	}
	if err := g.codec.Reconstruct(blocks, o.want); err != nil {
		return kind.Wrap(kind.Corrupt, err, "decode")
	}
	return nil
}

// errInconsistentShard is reported for a shard that has valid checksums but disagrees with the
// majority of the shards.
var errInconsistentShard = errors.New("shard is inconsistent with the other shards (silent corruption)")

func (o *rebuildOp) commit(ctx context.Context) error {
	return o.forEachMissingShard(func(j int) error { return o.writers[j].Commit(ctx) })
}

// forEachMissingShard calls fn concurrently for each missing shard, and returns the first error.
func (o *rebuildOp) forEachMissingShard(fn func(j int) error) error {
	errs := make([]error, len(o.missing))
	var wg sync.WaitGroup
	for j := 1; j < len(o.missing); j++ {
		wg.Go(func() { errs[j] = fn(j) })
	}
	errs[0] = fn(0)
	wg.Wait()
	for j, err := range errs {
		if err != nil {
			return fmt.Errorf("fanout: rebuild %s: %w", o.g.shards[o.missing[j]].spec.Shard, err)
		}
	}
	return nil
}
