package drive

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/node"
)

// cluster is the cluster ID used by all drives in these tests.
var cluster = id.Cluster{1, 2, 3}

func testConfig(path string) Config {
	return Config{Path: path, Cluster: cluster, Create: true, ReserveBytes: 1 << 20, SegmentBytes: 1 << 20, deferredWorkDelay: 1,
		CheckDispensable: func(context.Context, Damage) error { return nil }}
}

func open(t testing.TB, cfg Config) *Drive {
	t.Helper()
	d, err := Open(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// reopen opens a drive that was closed while offline. Close waits only offlineCloseTimeout for such
// a drive, so the lock may still be held for a while.
func reopen(t testing.TB, cfg Config) *Drive {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		d, err := Open(context.Background(), cfg)
		if err == nil {
			return d
		}
		if !errors.Is(err, ErrLocked) || time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

func closeDrive(t testing.TB, d *Drive) {
	t.Helper()
	if err := waitClosed(d); err != nil {
		t.Fatal(err)
	}
}

// waitClosed repeats Close while it times out, as it can for an offline drive on a busy machine.
func waitClosed(d *Drive) error {
	for end := time.Now().Add(closeTimeout); ; {
		if err := d.Close(); !errors.Is(err, ErrStillOpen) || d.closeResult == nil || time.Now().After(end) {
			return err
		}
	}
}

// testSpec returns the spec of the n-th test shard.
func testSpec(n int, blockLen uint32, length uint64) node.Spec {
	var s node.Spec
	s.Data[0] = 1
	binary.BigEndian.PutUint64(s.Data[8:], uint64(n))
	s.Index, s.K, s.M = uint8(n%6), 4, 2
	s.BlockLen, s.Length = blockLen, length
	return s
}

// content returns deterministic shard data derived from the shard ID and a version.
func content(s node.Spec, version uint64) []byte {
	r := rand.New(rand.NewPCG(binary.BigEndian.Uint64(s.Data[8:]), version))
	b := make([]byte, s.Length)
	for i := 0; i+8 <= len(b); i += 8 {
		binary.LittleEndian.PutUint64(b[i:], r.Uint64())
	}
	return b
}

func tryPut(d *Drive, s node.Spec, data []byte) error {
	w, err := d.Create(context.Background(), s)
	if err != nil {
		return err
	}
	defer w.Abort()
	for n := range s.Blocks() {
		block := node.AllocBlock(s.BlockSize(n))
		copy(block, data[uint64(n)*uint64(s.BlockLen):])
		if err := w.WriteBlock(context.Background(), block, node.Checksum(block)); err != nil {
			return err
		}
	}
	return w.Commit(context.Background())
}

func put(t testing.TB, d *Drive, s node.Spec, data []byte) {
	t.Helper()
	if err := tryPut(d, s, data); err != nil {
		t.Fatalf("put %s: %v", s.Shard, err)
	}
}

func tryRead(d *Drive, s node.Spec) ([]byte, error) {
	var all []byte
	for n := range s.Blocks() {
		b := make([]byte, s.BlockSize(n))
		if _, err := d.ReadBlock(context.Background(), s, n, 0, b); err != nil {
			return nil, err
		}
		all = append(all, b...)
	}
	return all, nil
}

func wantShard(t testing.TB, d *Drive, s node.Spec, data []byte) {
	t.Helper()
	got, err := tryRead(d, s)
	if err != nil {
		t.Fatalf("read %s: %v", s.Shard, err)
	}
	if !bytes.Equal(got, data) {
		t.Fatalf("read %s: wrong bytes", s.Shard)
	}
	if got, err := d.Stat(context.Background(), s.Shard); err != nil || got != s {
		t.Fatalf("stat %s: %v, %v", s.Shard, got, err)
	}
}

func wantNoShard(t testing.TB, d *Drive, s node.Spec) {
	t.Helper()
	if _, err := d.Stat(context.Background(), s.Shard); !kind.Is(err, kind.NotFound) {
		t.Fatalf("stat %s, which is deleted: %v", s.Shard, err)
	}
}

// sizes are shard lengths on both sides of each size boundary, assuming 64 KiB blocks.
var sizes = []uint64{0, 1, 100, 4096, 65535, 65536, 65537, 131072, 200_000, 256<<10 - 1, 256 << 10, 300_000, 1 << 20}

func TestShardsAreReadableBeforeAndAfterReopen(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	d := open(t, cfg)
	for i, size := range sizes {
		s := testSpec(i, 65536, size)
		put(t, d, s, content(s, 0))
		wantShard(t, d, s, content(s, 0))
	}
	closeDrive(t, d)
	d = open(t, cfg)
	if !d.WasCleanShutdown() {
		t.Error("the clean shutdown was not detected")
	}
	for i, size := range sizes {
		s := testSpec(i, 65536, size)
		wantShard(t, d, s, content(s, 0))
		if err := d.Verify(context.Background(), s.Shard, nil); err != nil {
			t.Error(err)
		}
	}
	list, err := d.List(context.Background(), node.Shard{}, 100)
	if err != nil || len(list) != len(sizes) || d.Status().Shards != int64(len(sizes)) {
		t.Errorf("listed %d shards of %d, status says %d: %v", len(list), len(sizes), d.Status().Shards, err)
	}
	var all []node.Shard
	for _, s := range list {
		all = append(all, s.Shard)
	}
	if err := d.Delete(context.Background(), append(all, node.Shard{Index: 3})); err != nil {
		t.Fatal(err)
	}
	for i, size := range sizes {
		wantNoShard(t, d, testSpec(i, 65536, size))
	}
	closeDrive(t, d)
}
