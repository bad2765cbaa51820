package cache

import (
	"bytes"
	"encoding/binary"
	"sync"
	"testing"

	"holdfast/internal/id"
	"holdfast/node"
)

func newCache(t *testing.T, size int64) *Cache {
	t.Helper()
	c, err := New(size)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func shard(n int) node.Shard {
	var s node.Shard
	binary.BigEndian.PutUint64(s.Data[:], uint64(n))
	s.Index = uint8(n)
	return s
}

// content returns test data that is unique to block n.
func content(n, size int) []byte {
	row := make([]byte, 251) // a prime length, so that the pattern does not align with blocks
	for i := range row {
		row[i] = byte(i*7) ^ byte(n) ^ byte(n>>8)*3
	}
	return bytes.Repeat(row, size/len(row)+1)[:size]
}

func TestBlockIsCachedOnSecondOffer(t *testing.T) {
	c := newCache(t, MinBytes)
	block, dst := content(1, 3000), make([]byte, 3000)
	c.Offer(id.Drive{}, shard(1), 5, block)
	if c.Read(id.Drive{}, shard(1), 5, 0, dst) {
		t.Error("a block that was read once is kept")
	}
	c.Offer(id.Drive{}, shard(1), 5, block)
	if !c.Read(id.Drive{}, shard(1), 5, 0, dst) || !bytes.Equal(dst, block) {
		t.Error("a block that was read twice is not kept as it was")
	}
	if !c.Read(id.Drive{}, shard(1), 5, 1000, dst[:50]) || !bytes.Equal(dst[:50], block[1000:1050]) {
		t.Error("a part of it is wrong")
	}
	for _, miss := range []struct {
		s      node.Shard
		n, off int
	}{{shard(2), 5, 0}, {shard(1), 4, 0}, {shard(1), 5, 1}} {
		if c.Read(id.Drive{}, miss.s, miss.n, miss.off, dst) {
			t.Errorf("%v: unexpected cache hit", miss)
		}
	}
	if s := c.Stats(); s != (Stats{Hits: 2, Misses: 4, Bytes: 3000}) {
		t.Errorf("%+v", s)
	}
}

// The last block of an object may be read with or without its padding.
func TestLongestPrefixIsCached(t *testing.T) {
	c := newCache(t, MinBytes)
	block, dst := content(1, 3000), make([]byte, 3000)
	for _, n := range []int{2000, 2000, 3000, 2000} {
		c.Offer(id.Drive{}, shard(1), 0, block[:n])
	}
	if !c.Read(id.Drive{}, shard(1), 0, 0, dst) || !bytes.Equal(dst, block) || c.Stats().Bytes != 3000 {
		t.Errorf("not all that was seen is kept: %+v", c.Stats())
	}
	for n := range 3 * MinBytes / node.MaxBlockLen { // evict both prefixes
		c.Offer(id.Drive{}, shard(2+n), 0, make([]byte, node.MaxBlockLen))
		c.Offer(id.Drive{}, shard(2+n), 0, make([]byte, node.MaxBlockLen))
	}
	if s := c.Stats(); s.Bytes != int64(len(c.index))*node.MaxBlockLen {
		t.Errorf("%+v with %d blocks of %d bytes", s, len(c.index), node.MaxBlockLen)
	}
}

// After offering several times the capacity, the newest blocks must be cached and the size limit
// must hold.
func TestOldestBlocksAreEvicted(t *testing.T) {
	const size, count = 100_000, 5 * MinBytes / 100_000
	c := newCache(t, MinBytes)
	for n := range count {
		c.Offer(id.Drive{}, shard(n), 0, content(n, size))
		c.Offer(id.Drive{}, shard(n), 0, content(n, size))
		if s := c.Stats(); s.Bytes > MinBytes || len(c.index) != int(s.Bytes/size) {
			t.Fatalf("after %d blocks: %+v, %d in the index", n+1, s, len(c.index))
		}
	}
	dst, kept := make([]byte, size), 0
	for n := range count {
		if c.Read(id.Drive{}, shard(n), 0, 0, dst) {
			kept++
			if !bytes.Equal(dst, content(n, size)) {
				t.Fatalf("block %d is wrong", n)
			}
		} else if n >= count-segmentLen/size {
			t.Errorf("block %d of %d is gone", n, count)
		}
	}
	if kept < segmentLen/size || kept > MinBytes/size {
		t.Errorf("%d blocks are kept", kept)
	}
}

func TestNumberOfSmallBlocksIsLimited(t *testing.T) {
	c := newCache(t, MinBytes)
	for n := range 2 * MinBytes / minBlockCost {
		c.Offer(id.Drive{}, shard(n), 0, []byte{1})
		c.Offer(id.Drive{}, shard(n), 0, []byte{1})
	}
	if len(c.index) > MinBytes/minBlockCost {
		t.Errorf("%d blocks of a byte in %d bytes", len(c.index), MinBytes)
	}
}

// The working set exceeds the capacity, so reads race with evictions.
func TestConcurrentReadsReturnCorrectBlock(t *testing.T) {
	const size, blocks = 200_000, 3 * MinBytes / 200_000
	c := newCache(t, MinBytes)
	want := make([][]byte, blocks)
	for n := range want {
		want[n] = content(n, size)
	}
	var wg sync.WaitGroup
	for g := range 8 {
		wg.Go(func() {
			dst := make([]byte, size)
			for i := range 3000 {
				n := (i*(2*g+1) + i/7) % blocks
				if !c.Read(id.Drive{}, shard(n), 0, 0, dst) {
					c.Offer(id.Drive{}, shard(n), 0, want[n])
				} else if !bytes.Equal(dst, want[n]) {
					t.Errorf("block %d is wrong", n)
					return
				}
			}
		})
	}
	wg.Wait()
	if s := c.Stats(); s.Hits == 0 {
		t.Error("nothing was read from the cache")
	}
}
