package fanout

import (
	"bytes"
	"testing"

	"holdfast/internal/id"
	"holdfast/node"
)

// Reads of whole stripes prefer a local parity shard to a remote data shard, and fall back to the
// remote shard on failure.
func TestLocalParityIsPreferredOverRemoteData(t *testing.T) {
	near := map[id.Drive]bool{}
	r := newTestEnv(t, 6, func(c *Config) { c.IsLocal = func(d id.Drive) bool { return near[d] } })
	data := randomBytes(3*4*tinyBlock-50, 1)
	ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
	near[ref.Drives[1]], near[ref.Drives[4]] = true, true
	check := func(off, n int64, want [6]int) {
		t.Helper()
		before := r.readCounts()
		got, err := r.get(ref, off, n)
		if err != nil || !bytes.Equal(got, data[off:off+n]) {
			t.Fatalf("range %d+%d: wrong bytes or %v", off, n, err)
		}
		for i, n := range r.readCounts() {
			if n-before[i] != want[i] {
				t.Errorf("range %d+%d: %d reads of shard %d, want %d", off, n, n-before[i], i, want[i])
			}
		}
	}
	check(0, int64(len(data)), [6]int{3, 3, 3, 0, 3, 0})
	check(0, 4*tinyBlock-1, [6]int{1, 1, 1, 1})
	if err := r.drive(ref.Drives[4]).Delete(t.Context(), []node.Shard{shardOf(ref, 4)}); err != nil {
		t.Fatal(err)
	}
	check(0, 4*tinyBlock, [6]int{1, 1, 1, 1, 1, 0})
}
