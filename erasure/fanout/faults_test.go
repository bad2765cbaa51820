package fanout

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/node"
)

// tinyBlock is a block length that makes exhaustive tests cheap while exercising the same
// arithmetic.
const tinyBlock = 48

// shardFault is one way of making a shard unreadable.
type shardFault struct {
	name   string
	inject func(r *testEnv, ref Ref, i int)
	// persistent is true if the stored shard is damaged, so that Check finds it.
	persistent bool
	// lost is true if the shard can never become readable again.
	lost bool
}

var errEIO = errors.New("input/output error")

func newShardFault(name string, f func(d *nodetest.Drive, s node.Shard) bool) shardFault {
	return shardFault{name, func(r *testEnv, ref Ref, i int) {
		if !f(r.drive(ref.Drives[i]), shardOf(ref, i)) {
			r.t.Fatalf("fault %s had no effect on shard %d", name, i)
		}
	}, true, true}
}

func allShardFaults() []shardFault {
	return []shardFault{
		newShardFault("missing", func(d *nodetest.Drive, s node.Shard) bool { d.Drop(s); return true }),
		newShardFault("flipped", func(d *nodetest.Drive, s node.Shard) bool { return d.FlipBit(s, 0, 0) }),
		newShardFault("truncated", func(d *nodetest.Drive, s node.Shard) bool { return d.Truncate(s) }),
		newShardFault("stale", func(d *nodetest.Drive, s node.Shard) bool {
			return d.ModifySpec(s, func(s *node.Spec) { s.Length += 7 })
		}),
		newShardFault("zeroed", func(d *nodetest.Drive, s node.Shard) bool { return d.Zero(s) }),
		{"swapped", func(r *testEnv, ref Ref, i int) {
			for n := 1; n < len(ref.Drives); n++ {
				j := (i + n) % len(ref.Drives)
				d := r.drive(ref.Drives[i])
				// After several swaps, the swapped-in record may happen to be the correct one.
				if d.Misdirect(r.drive(ref.Drives[j]), shardOf(ref, j), shardOf(ref, i)) && d.Verify(context.Background(), shardOf(ref, i), nil) != nil {
					return
				}
			}
			r.drive(ref.Drives[i]).Zero(shardOf(ref, i)) // nothing left to swap with
		}, true, true},
		{"EIO", func(r *testEnv, ref Ref, i int) { r.drive(ref.Drives[i]).Fail(nodetest.Read, errEIO, 0) }, false, false},
		{"out", func(r *testEnv, ref Ref, i int) { r.drive(ref.Drives[i]).SetOffline(true) }, false, false},
		{"gone", func(r *testEnv, ref Ref, i int) { r.router.Remove(ref.Drives[i]) }, false, false},
		{"slow", func(r *testEnv, ref Ref, i int) { r.drive(ref.Drives[i]).SetDelay(nodetest.Read, time.Hour) }, false, false},
	}
}

func (e *testEnv) smallBlockSpec(s erasure.Scheme, length int) PutSpec {
	spec := e.spec(s, int64(length))
	spec.BlockLen = tinyBlock
	return spec
}

// The test applies every pair of faults to every pair of shards. Full and ranged reads must return
// the correct bytes, only damaged shards may be reported, and Check and Rebuild must find and
// repair them.
func TestToleratesAnyMFaults(t *testing.T) {
	slowtest.Integration(t)
	if testing.Short() {
		t.Skip("skipping exhaustive test in short mode")
	}
	scheme := erasure.Scheme{K: 4, M: 2}
	stripe := tinyBlock * scheme.K
	for _, size := range []int{1, tinyBlock - 1, tinyBlock, tinyBlock + 1, stripe - 1, stripe, stripe + 1, 3*stripe + 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				data := randomBytes(size, uint64(size))
				for a := range scheme.Shards() {
					for b := range a {
						for _, x := range allShardFaults() {
							for _, y := range allShardFaults() {
								checkFaultTolerance(t, scheme, data, []int{a, b}, []shardFault{x, y})
							}
						}
					}
				}
			})
		})
	}
}

// This is like TestToleratesAnyMFaults, but uses a random sample of the fault combinations.
func TestLargerSchemesTolerateMFaults(t *testing.T) {
	slowtest.Integration(t)
	if testing.Short() {
		t.Skip("skipping exhaustive test in short mode")
	}
	for _, scheme := range []erasure.Scheme{{K: 1, M: 2}, {K: 8, M: 3}, {K: 8, M: 4}, {K: 12, M: 4}} {
		t.Run(scheme.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(uint64(scheme.K), uint64(scheme.M)))
				for range 150 {
					how := make([]shardFault, scheme.M)
					for i := range how {
						how[i] = allShardFaults()[rng.IntN(len(allShardFaults()))]
					}
					checkFaultTolerance(t, scheme, randomBytes(1+rng.IntN(3*tinyBlock*scheme.K), rng.Uint64()), rng.Perm(scheme.Shards())[:scheme.M], how)
				}
			})
		})
	}
}

// checkFaultTolerance injects faults into the given shards, and verifies reads and the rebuild.
func checkFaultTolerance(t *testing.T, scheme erasure.Scheme, data []byte, shards []int, faults []shardFault) {
	reported := make(chan node.Shard, 100)
	r := newTestEnv(t, scheme.Shards(), func(c *Config) {
		c.OnDamage = func(s node.Shard, _ id.Drive, _ error) { reported <- s }
	})
	ref := r.put(r.smallBlockSpec(scheme, len(data)), data)
	lasting, unreadable := map[int]bool{}, false
	what := fmt.Sprintf("%s, %d bytes", scheme, len(data))
	for n, i := range shards {
		faults[n].inject(r, ref, i)
		lasting[i], unreadable = faults[n].persistent, unreadable || faults[n].name == "EIO"
		what += fmt.Sprintf(", shard %d %s", i, faults[n].name)
	}
	got, err := r.get(ref, 0, int64(len(data)))
	if err != nil || string(got) != string(data) {
		t.Fatalf("%s: wrong bytes or %v", what, err)
	}
	off := len(data) / 3
	got, err = r.get(ref, int64(off), int64(len(data)-off-len(data)/4))
	if err != nil || string(got) != string(data[off:len(data)-len(data)/4]) {
		t.Fatalf("%s: a range: wrong bytes or %v", what, err)
	}
	r.f.Close()
	for len(reported) > 0 {
		if s := <-reported; !lasting[int(s.Index)] && !unreadable {
			t.Fatalf("%s: shard %d was reported", what, s.Index)
		}
	}
	r.rebuildAndVerify(what, ref, lasting, data)
}

// rebuildAndVerify rebuilds the shards that Check reports, and verifies them by reading with as few
// other shards as possible.
func (e *testEnv) rebuildAndVerify(desc string, ref Ref, persistent map[int]bool, data []byte) {
	e.t.Helper()
	bad, _ := e.f.Check(context.Background(), ref, true)
	var to []id.Drive
	for _, i := range bad {
		if !persistent[i] {
			e.t.Fatalf("%s: Check wrongly reported shard %d", desc, i)
		}
		delete(persistent, i)
		to = append(to, ref.Drives[i])
	}
	for i, bad := range persistent {
		if bad {
			e.t.Fatalf("%s: Check did not find shard %d", desc, i)
		}
	}
	if err := e.f.Rebuild(context.Background(), ref, bad, to); err != nil {
		e.t.Fatalf("%s: rebuild: %v", desc, err)
	}
	for i := range ref.Drives {
		d := e.drive(ref.Drives[i])
		d.SetOffline(false)
		d.Fail(nodetest.Read, nil, 0)
		d.SetDelay(nodetest.Read, 0)
		e.router.Add(d)
	}
	if bad, err := e.f.Check(context.Background(), ref, true); len(bad) > 0 || err != nil {
		e.t.Fatalf("%s: after the rebuild %v are bad, %v", desc, bad, err)
	}
	if n := e.countShards(); n != len(ref.Drives) {
		e.t.Fatalf("%s: %d shards after the rebuild", desc, n)
	}
	blind := ref
	blind.Drives = append([]id.Drive(nil), ref.Drives...)
	for i, hidden := len(bad), 0; i < len(ref.Drives)+len(bad) && hidden < ref.Layout.M; i++ {
		if j := i % len(ref.Drives); !contains(bad, j) {
			blind.Drives[j], hidden = id.Drive{}, hidden+1
		}
	}
	e.mustGet(blind, data)
}

func contains(list []int, i int) bool {
	for _, x := range list {
		if x == i {
			return true
		}
	}
	return false
}

// A read must never return wrong bytes, and the error kind must indicate whether a retry can
// succeed.
func TestMoreThanMFaultsFailCleanly(t *testing.T) {
	for _, scheme := range []erasure.Scheme{{K: 1}, {K: 1, M: 2}, {K: 3, M: 2}, {K: 4, M: 2}, {K: 8, M: 4}} {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(uint64(scheme.K), 7))
			for range 200 {
				r := newTestEnv(t, scheme.Shards(), nil)
				data := randomBytes(1+rng.IntN(3*tinyBlock*scheme.K), 1)
				ref := r.put(r.smallBlockSpec(scheme, len(data)), data)
				lost, what := 0, ""
				all := allShardFaults()
				for _, i := range rng.Perm(scheme.Shards())[:scheme.M+1] {
					h := all[rng.IntN(len(all)-1)] // exclude "slow", because a read waits for a slow drive
					if (h.name == "flipped" || h.name == "truncated") && ref.Layout.Stripes() > 1 {
						h = all[0] // one bad block does not make the other stripes unreadable
					}
					h.inject(r, ref, i)
					what += fmt.Sprintf(" %d:%s", i, h.name)
					if h.lost {
						lost++
					}
				}
				got, err := r.get(ref, 0, int64(len(data)))
				want := kind.Corrupt
				if lost <= scheme.M {
					want = kind.Unavailable
				}
				if !kind.Is(err, want) {
					t.Fatalf("%s%s: error %v", scheme, what, err)
				}
				if len(got) > 0 && string(got) != string(data[:len(got)]) {
					t.Fatalf("%s%s: wrong bytes before the error", scheme, what)
				}
				r.f.Close() // pending reads stay charged until they return
				if s := r.f.Stats(); s.GetBytes+s.HeldBytes != 0 {
					t.Fatalf("%s%s: %d bytes still charged", scheme, what, s.GetBytes)
				}
			}
		})
	}
}

// Data stays readable as long as each stripe has k intact blocks, even with an offline drive and
// corrupt blocks in different stripes of the other shards.
func TestShardWithCorruptBlockRemainsUsable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheme := erasure.Scheme{K: 4, M: 2}
		var count atomic.Int32
		r := newTestEnv(t, 6, func(c *Config) { c.OnDamage = func(node.Shard, id.Drive, error) { count.Add(1) } })
		data := randomBytes(6*4*tinyBlock, 3)
		ref := r.put(r.smallBlockSpec(scheme, len(data)), data)
		r.drive(ref.Drives[5]).SetOffline(true)
		for n := range 6 {
			if i := n % 5; !r.drive(ref.Drives[i]).FlipBit(shardOf(ref, i), n, n) {
				t.Fatal("cannot flip a byte")
			}
		}
		r.mustGet(ref, data)
		r.f.Close()
		if n := count.Load(); n == 0 || n > 5 {
			t.Errorf("%d reports of 5 damaged shards", n)
		}
	})
}

// The test flips each byte of each shard once.
func TestEveryFlippedByteIsDetected(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	if testing.Short() {
		t.Skip("skipping exhaustive test in short mode")
	}
	scheme := erasure.Scheme{K: 4, M: 2}
	r := newTestEnv(t, 6, nil)
	data := randomBytes(4096, 9)
	spec := r.spec(scheme, int64(len(data)))
	spec.BlockLen = 512
	ref := r.put(spec, data)
	for i := range 6 {
		d := r.drive(ref.Drives[i])
		for b := range ref.Layout.Stripes() {
			for off := range 512 {
				if !d.FlipBit(shardOf(ref, i), b, off) {
					t.Fatal("cannot flip a byte")
				}
				r.mustGet(ref, data)
				if bad, err := r.f.Check(context.Background(), ref, true); err != nil || len(bad) != 1 || bad[0] != i {
					t.Fatalf("shard %d, block %d, byte %d: check: %v, %v", i, b, off, bad, err)
				}
				d.FlipBit(shardOf(ref, i), b, off)
			}
		}
	}
}
