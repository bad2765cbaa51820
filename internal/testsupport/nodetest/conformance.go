package nodetest

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
)

// RunConformanceTests checks that a drive satisfies the contract of node.Drive. The newDrive
// function is called once per subtest. It must return an empty drive and register any cleanup.
func RunConformanceTests(t *testing.T, newDrive func() node.Drive) {
	for _, c := range []struct {
		name string
		test func(*testing.T, node.Drive)
	}{
		{"ReadBack", testReadBack},
		{"ReadRanges", testRanges},
		{"UnalignedBuffers", testBuffers},
		{"ChecksumMismatchIsRejected", testChecksumMismatch},
		{"AbortDiscardsShard", testAbort},
		{"UncommittedShardIsInvisible", testUncommittedIsInvisible},
		{"AbortAfterCommitIsNoOp", testAbortAfterCommit},
		{"WrongBlockSizeIsRejected", testInvalidBlocks},
		{"InvalidGeometryIsRejected", testInvalidSpec},
		{"MissingShardIsNotFound", testNotFound},
		{"GeometryMismatchIsCorruption", testGeometryMismatch},
		{"CommitReplacesExistingShard", testReplace},
		{"DeleteIsIdempotent", testDelete},
		{"ListIsSortedAndPaged", testList},
		{"PrefetchSkipsMissingShards", testPrefetch},
		{"Concurrent", testConcurrent},
		{"CanceledContext", testCanceled},
		{"Status", testStatus},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, newDrive()) })
	}
}

// testBlockLen is the block size that the suite uses. It equals four encrypted chunks, and is not a
// multiple of the page size.
const testBlockLen = 4 * (64<<10 + 16)

// testShardLengths lists the shard lengths to test: empty, part of a block, one block and several
// blocks. Some of these shards are small enough to be stored in the log, and others need a blob
// file.
var testShardLengths = []uint64{0, 1, 100, 4095, 4096, 65552, testBlockLen - 1, testBlockLen, testBlockLen + 1, 3 * testBlockLen, 5*testBlockLen + 4097}

func testSpec(n int, length uint64) node.Spec {
	return node.Spec{
		Shard: node.Shard{Data: id.Data{0, 0, 0, byte(n), 0xAB, byte(n)}, Index: uint8(n % 6)},
		K:     4, M: 2, BlockLen: testBlockLen, Length: length,
	}
}

// blockContent returns test data that is unique to block b of a shard.
func blockContent(spec node.Spec, b int, salt uint64) []byte {
	rng := rand.NewChaCha8([32]byte{spec.Data[3], spec.Data[4], spec.Index, byte(b), byte(salt)})
	p := node.AllocBlock(spec.BlockSize(b))
	rng.Read(p)
	return p
}

func writeShard(t *testing.T, d node.Drive, spec node.Spec, salt uint64) {
	t.Helper()
	if err := tryWriteShard(d, spec, salt); err != nil {
		t.Fatalf("shard %s of %d bytes: %v", spec.Shard, spec.Length, err)
	}
}

func tryWriteShard(d node.Drive, spec node.Spec, salt uint64) error {
	ctx := context.Background()
	w, err := d.Create(ctx, spec)
	if err != nil {
		return fmt.Errorf("create: %w", err)
	}
	defer w.Abort()
	for b := range spec.Blocks() {
		block := blockContent(spec, b, salt)
		if err := w.WriteBlock(ctx, block, node.Checksum(block)); err != nil {
			return fmt.Errorf("write block %d: %w", b, err)
		}
		if !bytes.Equal(block, blockContent(spec, b, salt)) {
			return fmt.Errorf("writing block %d modified the payload", b)
		}
	}
	if err := w.Commit(ctx); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}

func checkShard(t *testing.T, d node.Drive, spec node.Spec, salt uint64) {
	t.Helper()
	if err := tryCheckShard(d, spec, salt); err != nil {
		t.Fatalf("shard %s of %d bytes: %v", spec.Shard, spec.Length, err)
	}
}

func tryCheckShard(d node.Drive, spec node.Spec, salt uint64) error {
	ctx := context.Background()
	switch have, err := d.Stat(ctx, spec.Shard); {
	case err != nil:
		return fmt.Errorf("stat: %w", err)
	case have != spec:
		return fmt.Errorf("stat: got %+v, want %+v", have, spec)
	}
	if err := d.Verify(ctx, spec.Shard, nil); err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	for b := range spec.Blocks() {
		dst := make([]byte, spec.BlockSize(b))
		if _, err := d.ReadBlock(ctx, spec, b, 0, dst); err != nil {
			return fmt.Errorf("read block %d: %w", b, err)
		}
		if !bytes.Equal(dst, blockContent(spec, b, salt)) {
			return fmt.Errorf("block %d has the wrong contents", b)
		}
	}
	return nil
}

func wantKind(t *testing.T, err error, want kind.Kind, operation string) {
	t.Helper()
	if !kind.Is(err, want) {
		t.Errorf("%s: got %v, want an error of kind %d", operation, err, want)
	}
}

// readFirstByte tries to read the first byte of a shard, and returns any error.
func readFirstByte(d node.Drive, spec node.Spec) error {
	_, err := d.ReadBlock(context.Background(), spec, 0, 0, make([]byte, 1))
	return err
}

func wantNotFound(t *testing.T, d node.Drive, spec node.Spec) {
	t.Helper()
	ctx := context.Background()
	_, err := d.Stat(ctx, spec.Shard)
	wantKind(t, err, kind.NotFound, "stat")
	wantKind(t, d.Verify(ctx, spec.Shard, nil), kind.NotFound, "verify")
	if spec.Length > 0 {
		wantKind(t, readFirstByte(d, spec), kind.NotFound, "read")
	}
	if specs, err := d.List(ctx, node.Shard{}, 1000); err != nil || slices.Contains(specs, spec) {
		t.Errorf("List = %v, %v; want a listing without the shard and a nil error", specs, err)
	}
}

func testReadBack(t *testing.T, d node.Drive) {
	for n, length := range testShardLengths {
		writeShard(t, d, testSpec(n, length), 1)
	}
	for n, length := range testShardLengths {
		checkShard(t, d, testSpec(n, length), 1)
	}
}

func testRanges(t *testing.T, d node.Drive) {
	ctx := context.Background()
	for n, length := range []uint64{5000, 3*testBlockLen + 70_000} {
		spec := testSpec(n, length)
		writeShard(t, d, spec, 2)
		for b := range spec.Blocks() {
			whole, size := blockContent(spec, b, 2), spec.BlockSize(b)
			for _, r := range [][2]int{{0, 1}, {0, size}, {1, size - 1}, {size - 1, 1}, {size / 2, size / 3}, {4000, 200}, {size, 0}} {
				dst := make([]byte, r[1])
				if sum, err := d.ReadBlock(ctx, spec, b, r[0], dst); err != nil || !bytes.Equal(dst, whole[r[0]:r[0]+r[1]]) || sum != node.Checksum(dst) {
					t.Fatalf("block %d of %d bytes, range %v: wrong data or checksum (error: %v)", b, size, r, err)
				}
			}
			for _, r := range [][2]int{{0, size + 1}, {size, 1}, {-1, 1}} {
				if _, err := d.ReadBlock(ctx, spec, b, r[0], make([]byte, r[1])); err == nil {
					t.Fatalf("block %d of %d bytes: out-of-range read %v succeeded", b, size, r)
				}
			}
		}
		for _, b := range []int{-1, spec.Blocks()} {
			if _, err := d.ReadBlock(ctx, spec, b, 0, make([]byte, 1)); err == nil {
				t.Fatalf("reading block %d of %d succeeded", b, spec.Blocks())
			}
		}
	}
}

// testChecksumMismatch checks that a drive rejects blocks that were modified after their checksum
// was computed.
func testChecksumMismatch(t *testing.T, d node.Drive) {
	ctx := context.Background()
	for n, length := range []uint64{100, 5000, 3*testBlockLen + 70_000} {
		spec := testSpec(n, length)
		for wrong := range spec.Blocks() {
			w, err := d.Create(ctx, spec)
			if err != nil {
				t.Fatal(err)
			}
			for b := 0; b < spec.Blocks() && err == nil; b++ {
				block := blockContent(spec, b, 4)
				sum := node.Checksum(block)
				if b == wrong {
					block[len(block)/2]++
				}
				err = w.WriteBlock(ctx, block, sum)
			}
			if err == nil {
				err = w.Commit(ctx)
			}
			w.Abort()
			if err == nil {
				t.Errorf("shard of %d bytes was stored despite a bad checksum in block %d", length, wrong)
			}
			wantNotFound(t, d, spec)
		}
	}
}

// testBuffers tests writes from three kinds of buffer: unaligned, without capacity for a trailer,
// and with extra capacity that the drive may overwrite.
func testBuffers(t *testing.T, d node.Drive) {
	ctx := context.Background()
	for n, length := range []uint64{100, 2*testBlockLen + 5000} {
		for try, wrap := range []func([]byte) []byte{
			func(p []byte) []byte { return slices.Clip(bytes.Clone(p)) },
			func(p []byte) []byte { return slices.Clip(append([]byte{0}, p...)[1:]) },
			func(p []byte) []byte { return append(make([]byte, 0, len(p)+node.BlockTrailer-1), p...) },
			func(p []byte) []byte { return append(make([]byte, 0, len(p)+10_000), p...) },
		} {
			spec := testSpec(10*n+try, length)
			w, err := d.Create(ctx, spec)
			if err != nil {
				t.Fatal(err)
			}
			for b := range spec.Blocks() {
				block := wrap(blockContent(spec, b, 3))
				if err := w.WriteBlock(ctx, block, node.Checksum(block)); err != nil {
					t.Fatal(err)
				}
				clear(block[:cap(block)]) // the caller owns the buffer again
			}
			if err := w.Commit(ctx); err != nil {
				t.Fatal(err)
			}
			checkShard(t, d, spec, 3)
		}
	}
}

func testAbort(t *testing.T, d node.Drive) {
	ctx := context.Background()
	for n, length := range testShardLengths {
		spec := testSpec(n, length)
		for stop := range spec.Blocks() + 1 {
			w, err := d.Create(ctx, spec)
			if err != nil {
				t.Fatal(err)
			}
			for b := range stop {
				if err := w.WriteBlock(ctx, blockContent(spec, b, 1), node.Checksum(blockContent(spec, b, 1))); err != nil {
					t.Fatal(err)
				}
			}
			w.Abort()
			w.Abort()
		}
		wantNotFound(t, d, spec)
	}
	if specs, err := d.List(ctx, node.Shard{}, 10); err != nil || len(specs) != 0 {
		t.Errorf("List after aborts = %v, %v; want no shards", specs, err)
	}
}

func testUncommittedIsInvisible(t *testing.T, d node.Drive) {
	ctx := context.Background()
	for n, length := range []uint64{0, 100, 2 * testBlockLen} {
		spec := testSpec(n, length)
		w, err := d.Create(ctx, spec)
		if err != nil {
			t.Fatal(err)
		}
		for b := range spec.Blocks() {
			if err := w.WriteBlock(ctx, blockContent(spec, b, 1), node.Checksum(blockContent(spec, b, 1))); err != nil {
				t.Fatal(err)
			}
		}
		wantNotFound(t, d, spec)
		if err := w.Commit(ctx); err != nil {
			t.Fatal(err)
		}
		checkShard(t, d, spec, 1)
	}
}

func testAbortAfterCommit(t *testing.T, d node.Drive) {
	ctx := context.Background()
	for n, length := range []uint64{0, 100, 2 * testBlockLen} {
		spec := testSpec(n, length)
		w, err := d.Create(ctx, spec)
		if err != nil {
			t.Fatal(err)
		}
		for b := range spec.Blocks() {
			if err := w.WriteBlock(ctx, blockContent(spec, b, 1), node.Checksum(blockContent(spec, b, 1))); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Commit(ctx); err != nil {
			t.Fatal(err)
		}
		w.Abort()
		checkShard(t, d, spec, 1)
	}
}

func testInvalidBlocks(t *testing.T, d node.Drive) {
	ctx := context.Background()
	spec := testSpec(1, testBlockLen+1000)
	for name, blocks := range map[string][]int{
		"first too short": {testBlockLen - 1}, "first too long": {testBlockLen + 1}, "last too short": {testBlockLen, 999},
		"last too long": {testBlockLen, 1001}, "one too many": {testBlockLen, 1000, 1}, "one too few": {testBlockLen}, "none": {}, "empty": {0},
	} {
		w, err := d.Create(ctx, spec)
		if err != nil {
			t.Fatal(err)
		}
		for _, size := range blocks {
			if err = w.WriteBlock(ctx, node.AllocBlock(size), node.Checksum(node.AllocBlock(size))); err != nil {
				break
			}
		}
		if err == nil {
			err = w.Commit(ctx)
		}
		if err == nil {
			t.Errorf("%s: commit succeeded, want an error", name)
		}
		w.Abort()
		wantNotFound(t, d, spec)
	}
}

func testInvalidSpec(t *testing.T, d node.Drive) {
	for name, change := range map[string]func(*node.Spec){
		"no block length":      func(s *node.Spec) { s.BlockLen = 0 },
		"blocks too long":      func(s *node.Spec) { s.BlockLen = node.MaxBlockLen + 1 },
		"no data shards":       func(s *node.Spec) { s.K = 0 },
		"too many shards":      func(s *node.Spec) { s.K, s.M = node.MaxShards, 1 },
		"index beyond the end": func(s *node.Spec) { s.Index = s.K + s.M },
	} {
		spec := testSpec(1, 1000)
		change(&spec)
		if w, err := d.Create(context.Background(), spec); err == nil {
			w.Abort()
			t.Errorf("%s: Create succeeded, want an error", name)
		}
	}
}

func testNotFound(t *testing.T, d node.Drive) {
	wantNotFound(t, d, testSpec(1, 1000))
	writeShard(t, d, testSpec(1, 1000), 1)
	other := testSpec(1, 1000)
	other.Index++
	wantNotFound(t, d, other)
}

// testGeometryMismatch checks that a drive returns no data if the requested geometry differs from
// the stored geometry. Such a mismatch means that the stored shard is stale.
func testGeometryMismatch(t *testing.T, d node.Drive) {
	for n, length := range []uint64{1000, 3 * testBlockLen} {
		spec := testSpec(n, length)
		writeShard(t, d, spec, 1)
		for name, change := range map[string]func(*node.Spec){
			"length": func(s *node.Spec) { s.Length++ },
			"k":      func(s *node.Spec) { s.K++ },
			"m":      func(s *node.Spec) { s.M++ },
			"block":  func(s *node.Spec) { s.BlockLen /= 2 },
		} {
			want := spec
			change(&want)
			wantKind(t, readFirstByte(d, want), kind.Corrupt, "mismatched "+name)
		}
		checkShard(t, d, spec, 1)
	}
}

func testReplace(t *testing.T, d node.Drive) {
	small, large := testSpec(1, 3000), testSpec(1, 3*testBlockLen)
	salt := uint64(1)
	for _, next := range []node.Spec{small, small, large, large, small} {
		salt++
		writeShard(t, d, next, salt)
		checkShard(t, d, next, salt)
	}
	specs, err := d.List(context.Background(), node.Shard{}, 10)
	if err != nil || len(specs) != 1 || specs[0] != small {
		t.Errorf("List = %v, %v; want only the last shard written", specs, err)
	}
}

func testDelete(t *testing.T, d node.Drive) {
	ctx := context.Background()
	var shards []node.Shard
	for n, length := range testShardLengths {
		writeShard(t, d, testSpec(n, length), 1)
		if n%2 == 0 {
			shards = append(shards, testSpec(n, length).Shard)
		}
	}
	for range 2 {
		if err := d.Delete(ctx, append(shards, testSpec(99, 0).Shard)); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Delete(ctx, nil); err != nil {
		t.Fatal(err)
	}
	for n, length := range testShardLengths {
		if n%2 == 0 {
			wantNotFound(t, d, testSpec(n, length))
		} else {
			checkShard(t, d, testSpec(n, length), 1)
		}
	}
	writeShard(t, d, testSpec(0, testShardLengths[0]), 2)
	writeShard(t, d, testSpec(2, testShardLengths[2]), 2)
	checkShard(t, d, testSpec(2, testShardLengths[2]), 2)
}

func testList(t *testing.T, d node.Drive) {
	ctx := context.Background()
	var all []node.Spec
	for n := range 20 {
		for i := range 3 {
			spec := testSpec(n*7%20, 10)
			spec.Index = uint8(2 - i)
			writeShard(t, d, spec, 1)
			all = append(all, spec)
		}
	}
	slices.SortFunc(all, func(a, b node.Spec) int { return compareShards(a.Shard, b.Shard) })
	for _, limit := range []int{1, 7, 60, 1000} {
		var got []node.Spec
		after := node.Shard{}
		for {
			page, err := d.List(ctx, after, limit)
			if err != nil || len(page) > limit {
				t.Fatalf("List returned a page of %d shards and error %v; want a page within the limit and no error", len(page), err)
			}
			if len(page) == 0 {
				break
			}
			got = append(got, page...)
			after = page[len(page)-1].Shard
		}
		if !slices.Equal(got, all) {
			t.Fatalf("page size %d: got %d shards, want %d in order", limit, len(got), len(all))
		}
	}
}

func testPrefetch(t *testing.T, d node.Drive) {
	empty, small, large := testSpec(1, 0), testSpec(2, 100), testSpec(3, 2*testBlockLen)
	for _, spec := range []node.Spec{empty, small, large} {
		writeShard(t, d, spec, 0)
	}
	if err := d.Prefetch(t.Context(), []node.Shard{large.Shard, testSpec(4, 1).Shard, small.Shard, empty.Shard, small.Shard}); err != nil {
		t.Fatal(err)
	}
	checkShard(t, d, small, 0)
	checkShard(t, d, large, 0)
}

// testConcurrent writes, reads and deletes shards concurrently. Some of the shards have the same
// data ID.
func testConcurrent(t *testing.T, d node.Drive) {
	var wg sync.WaitGroup
	errs := make(chan error, 64)
	for n := range 16 {
		wg.Go(func() {
			for round := range 4 {
				spec := testSpec(n/2, testShardLengths[(n*5+round)%len(testShardLengths)])
				spec.Index = uint8(n % 2)
				err := tryWriteShard(d, spec, uint64(round))
				if err == nil {
					err = tryCheckShard(d, spec, uint64(round))
				}
				if err == nil && round%2 == 1 {
					err = d.Delete(context.Background(), []node.Shard{spec.Shard})
				}
				if err != nil {
					errs <- fmt.Errorf("shard %s of %d bytes: %w", spec.Shard, spec.Length, err)
					return
				}
			}
		})
	}
	wg.Wait()
	close(errs)
	for err := range errs {
		t.Error(err)
	}
}

func testCanceled(t *testing.T, d node.Drive) {
	ctx, cancel := context.WithCancel(context.Background())
	spec := testSpec(1, 2*testBlockLen)
	w, err := d.Create(ctx, spec)
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	// A canceled call may still complete, but must not report success unless the shard was stored.
	for b := range spec.Blocks() {
		if err = w.WriteBlock(ctx, blockContent(spec, b, 1), node.Checksum(blockContent(spec, b, 1))); err != nil {
			break
		}
	}
	if err == nil {
		if err = w.Commit(ctx); err != nil { // the commit may still complete; on a local drive, Delete waits for it
			if err := d.Delete(context.Background(), []node.Shard{spec.Shard}); err != nil {
				t.Fatal(err)
			}
		}
	}
	w.Abort()
	if err == nil {
		checkShard(t, d, spec, 1)
	} else {
		wantNotFound(t, d, spec)
	}
}

func testStatus(t *testing.T, d node.Drive) {
	st := d.Status()
	if st.ID.IsZero() || st.Out || st.ReadOnly || st.FreeBytes <= 0 || st.TotalBytes < st.FreeBytes {
		t.Errorf("%+v", st)
	}
}
