package fanout

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
)

// The test loses random sets of up to m shards, rebuilds them on other drives, and compares them
// with the originals byte for byte.
func TestRebuildRestoresEveryShard(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for _, scheme := range []erasure.Scheme{{K: 1, M: 2}, {K: 3, M: 2}, {K: 4, M: 2}, {K: 8, M: 4}} {
		for _, size := range []int{0, 1, tinyBlock, tinyBlock*scheme.K + 1, 3*tinyBlock*scheme.K - 1} {
			for range 20 {
				r := newTestEnv(t, scheme.Shards()+scheme.M, nil)
				data := randomBytes(size, uint64(size))
				ref := r.put(r.smallBlockSpec(scheme, size), data)
				lost := rng.Perm(scheme.Shards())[:1+rng.IntN(scheme.M)]
				to := r.driveIDs[scheme.Shards():][:len(lost)]
				for _, i := range lost {
					r.router.Remove(ref.Drives[i])
				}
				if err := r.f.Rebuild(context.Background(), ref, lost, to); err != nil {
					t.Fatalf("%s, %d bytes, lost %v: %v", scheme, size, lost, err)
				}
				for n, i := range lost {
					checkSameShard(t, r.drive(ref.Drives[i]), r.drive(to[n]), ref.Layout.Spec(ref.Data, i))
				}
				if n := r.countShards(); n != scheme.Shards()+len(lost) {
					t.Fatalf("%d shards", n)
				}
			}
		}
	}
}

func checkSameShard(t *testing.T, a, b *nodetest.Drive, spec node.Spec) {
	t.Helper()
	ctx := context.Background()
	for n := range spec.Blocks() {
		x, y := make([]byte, spec.BlockSize(n)), make([]byte, spec.BlockSize(n))
		if _, err := a.ReadBlock(ctx, spec, n, 0, x); err != nil {
			t.Fatal(err)
		}
		if _, err := b.ReadBlock(ctx, spec, n, 0, y); err != nil {
			t.Fatal(err)
		}
		if string(x) != string(y) {
			t.Fatalf("block %d of shard %s was rebuilt wrong", n, spec.Shard)
		}
	}
	if err := b.Verify(ctx, spec.Shard, nil); err != nil {
		t.Fatal(err)
	}
}

// A shard can have valid checksums but be inconsistent with the others, because of a bug or a
// memory error. Such corruption must not spread.
func TestRebuildRejectsInconsistentShards(t *testing.T) {
	r := newTestEnv(t, 7, nil)
	data := randomBytes(3*4*tinyBlock, 1)
	ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
	spec := ref.Layout.Spec(ref.Data, 2)
	w, err := r.drives[2].Create(context.Background(), spec)
	if err != nil {
		t.Fatal(err)
	}
	for range spec.Blocks() {
		if err := w.WriteBlock(context.Background(), make([]byte, tinyBlock), node.Checksum(make([]byte, tinyBlock))); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Commit(context.Background()); err != nil {
		t.Fatal(err)
	}
	err = r.f.Rebuild(context.Background(), ref, []int{0}, r.driveIDs[6:7])
	if !kind.Is(err, kind.Corrupt) {
		t.Errorf("got %v", err)
	}
	if shards, open := r.drives[6].Contents(); len(shards) != 0 || open != 0 {
		t.Errorf("%v, %d open", shards, open)
	}
}

// Each stripe has a different corrupt shard, and enough intact shards to outvote it.
func TestRebuildExcludesCorruptShards(t *testing.T) {
	scheme := erasure.Scheme{K: 4, M: 4}
	r := newTestEnv(t, 9, nil)
	data := randomBytes(3*4*tinyBlock, 1)
	ref := r.put(r.smallBlockSpec(scheme, len(data)), data)
	for n, i := range []int{1, 5, 2} {
		r.drives[i].ForgeBlock(shardOf(ref, i), n)
	}
	if err := r.f.Rebuild(t.Context(), ref, []int{0}, r.driveIDs[8:]); err != nil {
		t.Fatal(err)
	}
	checkSameShard(t, r.drives[0], r.drives[8], ref.Layout.Spec(ref.Data, 0))
	r.drives[0].SetOffline(true)
	if n := r.f.Stats().Damaged; n != 3 {
		t.Errorf("%d shards were reported, want 3", n)
	}
}

// The test fails the target in each operation, and also fails the sources.
func TestFailedRebuildLeavesNoOpenWriter(t *testing.T) {
	for _, op := range append(driveWriteOps, nodetest.Read) {
		r := newTestEnv(t, 8, nil)
		data := randomBytes(3*4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		if op == nodetest.Read {
			for _, d := range r.drives[2:5] {
				d.Fail(op, errEIO, 1)
			}
		} else {
			r.drives[7].Fail(op, errEIO, 0)
		}
		if err := r.f.Rebuild(context.Background(), ref, []int{0, 5}, r.driveIDs[6:]); err == nil {
			t.Errorf("op %d: no error", op)
		}
		r.f.Close()
		if s := r.f.Stats(); s.GetBytes+s.HeldBytes != 0 {
			t.Errorf("op %d: %+v", op, s)
		}
		if shards, _ := r.drives[7].Contents(); len(shards) != 0 {
			t.Errorf("op %d: the failed drive holds %v", op, shards)
		}
		r.countShards()
	}
}

// The late shard may be deleted by its ID, which would also delete the rebuilt shard.
func TestRebuildRejectsDriveWithAbandonedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, nil)
		release := r.drives[1].Hang(nodetest.Commit)
		data := randomBytes(100, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		if err := r.f.Rebuild(context.Background(), ref, []int{1}, r.driveIDs[1:2]); !kind.Is(err, kind.Unavailable) {
			t.Errorf("got %v", err)
		}
		release()
		r.f.Close()
		if err := r.f.Rebuild(context.Background(), ref, []int{1}, r.driveIDs[1:2]); err != nil {
			t.Error(err)
		}
		if n := r.countShards(); n != 6 {
			t.Errorf("%d shards", n)
		}
	})
}

func TestRebuildRejectsInvalidArguments(t *testing.T) {
	r := newTestEnv(t, 9, nil)
	ref := r.put(r.smallBlockSpec(scheme42, 100), make([]byte, 100))
	for _, c := range []struct {
		missing []int
		to      []id.Drive
	}{
		{[]int{1}, nil}, {[]int{6}, r.driveIDs[6:7]}, {[]int{-1}, r.driveIDs[6:7]}, {[]int{1, 1}, r.driveIDs[6:8]},
		{[]int{0, 1, 2}, r.driveIDs[6:9]}, {[]int{1}, []id.Drive{{}}},
	} {
		if err := r.f.Rebuild(context.Background(), ref, c.missing, c.to); err == nil {
			t.Errorf("rebuild of %v onto %v succeeded, want an error", c.missing, c.to)
		}
	}
	if n := r.countShards(); n != 6 {
		t.Errorf("%d shards", n)
	}
}

// A shard on an unreachable drive must not be reported as bad.
func TestCheckDistinguishesBadFromUnreachable(t *testing.T) {
	r := newTestEnv(t, 6, nil)
	ref := r.put(r.smallBlockSpec(scheme42, 3*4*tinyBlock), make([]byte, 3*4*tinyBlock))
	r.drives[0].Drop(shardOf(ref, 0))
	r.drives[1].SetOffline(true)
	r.router.Remove(r.driveIDs[2])
	r.drives[3].FlipBit(shardOf(ref, 3), 1, 1)
	r.drives[4].ModifySpec(shardOf(ref, 4), func(s *node.Spec) { s.Length-- })
	bad, err := r.f.Check(context.Background(), ref, false)
	if len(bad) != 2 || bad[0] != 0 || bad[1] != 4 || !kind.Is(err, kind.Unavailable) {
		t.Errorf("shallow: %v, %v", bad, err)
	}
	bad, err = r.f.Check(context.Background(), ref, true)
	if len(bad) != 3 || bad[1] != 3 || !kind.Is(err, kind.Unavailable) {
		t.Errorf("deep: %v, %v", bad, err)
	}
}

func TestDeleteReportsFailedDrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, nil)
		for _, d := range r.drives {
			d.SetDelay(nodetest.Delete, time.Second)
		}
		ref := r.put(r.smallBlockSpec(scheme42, 100), make([]byte, 100))
		r.drives[2].SetOffline(true)
		ref.Drives[4] = id.Drive{0xFF}
		start := time.Now()
		err := r.f.Delete(context.Background(), ref.Data, ref.Drives)
		if !kind.Is(err, kind.Unavailable) || time.Since(start) != time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		if n := r.countShards(); n != 2 {
			t.Errorf("%d shards are left", n)
		}
	})
}

// The last of the five other shards is damaged. Rebuild would read only the first three.
func TestRebuildAndCheckCommitsOnlyIfAllShardsAreIntact(t *testing.T) {
	for name, damage := range map[string]func(*nodetest.Drive, node.Shard){
		"intact":           func(*nodetest.Drive, node.Shard) {},
		"missing":          func(d *nodetest.Drive, s node.Shard) { d.Drop(s) },
		"offline":          func(d *nodetest.Drive, _ node.Shard) { d.SetOffline(true) },
		"corrupt":          func(d *nodetest.Drive, s node.Shard) { d.FlipBit(s, 2, 0) },
		"silently corrupt": func(d *nodetest.Drive, s node.Shard) { d.ForgeBlock(s, 2) },
	} {
		r, size := newTestEnv(t, 7, nil), 6*tinyBlock
		ref := r.put(r.smallBlockSpec(erasure.Scheme{K: 2, M: 4}, size), randomBytes(size, 1))
		r.router.Remove(ref.Drives[0])
		damage(r.drive(ref.Drives[5]), shardOf(ref, 5))
		err := r.f.RebuildAndCheck(t.Context(), ref, []int{0}, r.driveIDs[6:])
		written, open := r.drive(r.driveIDs[6]).Contents()
		if want := name == "intact"; (err == nil) != want || (len(written) == 1) != want || open != 0 {
			t.Errorf("%s: error %v, %d shards written, %d writers open", name, err, len(written), open)
		} else if want {
			checkSameShard(t, r.drive(ref.Drives[0]), r.drive(r.driveIDs[6]), ref.Layout.Spec(ref.Data, 0))
		}
	}
}
