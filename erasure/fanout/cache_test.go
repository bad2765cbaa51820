package fanout

import (
	"bytes"
	"slices"
	"testing"

	"holdfast/internal/id"
	"holdfast/node/cache"
)

// Remote blocks are served from the cache from the third read on, and local blocks never are.
// Checks and rebuilds bypass the cache.
func TestRemoteBlocksAreCached(t *testing.T) {
	blocks, err := cache.New(cache.MinBytes)
	if err != nil {
		t.Fatal(err)
	}
	near := map[id.Drive]bool{}
	r := newTestEnv(t, 6, func(c *Config) {
		c.IsLocal = func(d id.Drive) bool { return near[d] }
		c.Cache = blocks
	})
	data := randomBytes(3*4*tinyBlock-50, 1)
	ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
	near[ref.Drives[1]] = true
	for n, want := range [][6]int{{3, 3, 3, 3}, {3, 3, 3, 3}, {0, 3, 0, 0}, {0, 3, 0, 0}} {
		before := r.readCounts()
		r.mustGet(ref, data)
		for i, now := range r.readCounts() {
			if now-before[i] != want[i] {
				t.Errorf("read %d: %d blocks of shard %d, want %d", n+1, now-before[i], i, want[i])
			}
		}
	}
	before := r.readCounts()
	if got, err := r.get(ref, tinyBlock/2, tinyBlock/4); err != nil || !bytes.Equal(got, data[tinyBlock/2:tinyBlock/2+tinyBlock/4]) || !slices.Equal(r.readCounts(), before) {
		t.Errorf("range read of cached data failed, returned wrong bytes or accessed a drive: %v", err)
	}
	if !r.drive(ref.Drives[0]).FlipBit(shardOf(ref, 0), 1, 7) {
		t.Fatal("cannot flip a byte")
	}
	before = r.readCounts()
	if bad, err := r.f.Check(t.Context(), ref, true); err != nil || len(bad) != 1 || bad[0] != 0 {
		t.Errorf("check of a cached corrupt shard: found %v, %v", bad, err)
	}
	if err := r.f.Rebuild(t.Context(), ref, []int{5}, []id.Drive{ref.Drives[5]}); err != nil {
		t.Error(err)
	}
	if now := r.readCounts(); now[2] != before[2]+3 {
		t.Errorf("the rebuild read %d of 3 blocks from a remote drive", now[2]-before[2])
	}
}
