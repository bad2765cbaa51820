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
	"holdfast/internal/slowtest"
	"holdfast/node"
	"holdfast/node/nodetest"
)

// tinyBlock is a block length that makes exhaustive tests cheap while exercising the same
// arithmetic.
const tiny = 48

// shardFault is one way of making a shard unreadable.
type harm struct {
	name string
	do   func(r *rig, ref Ref, i int)
	// persistent is true if the stored shard is damaged, so that Check finds it.
	lasting bool
	// lost is true if the shard can never become readable again.
	lost bool
}

var errEIO = errors.New("input/output error")

func shardHarm(name string, f func(d *nodetest.Drive, s node.Shard) bool) harm {
	return harm{name, func(r *rig, ref Ref, i int) {
		if !f(r.drive(ref.Drives[i]), shardOf(ref, i)) {
			r.t.Fatalf("fault %s had no effect on shard %d", name, i)
		}
	}, true, true}
}

func harms() []harm {
	return []harm{
		shardHarm("missing", func(d *nodetest.Drive, s node.Shard) bool { d.Drop(s); return true }),
		shardHarm("flipped", func(d *nodetest.Drive, s node.Shard) bool { return d.Flip(s, 0, 0) }),
		shardHarm("truncated", func(d *nodetest.Drive, s node.Shard) bool { return d.Truncate(s) }),
		shardHarm("stale", func(d *nodetest.Drive, s node.Shard) bool {
			return d.Restamp(s, func(s *node.Spec) { s.Length += 7 })
		}),
		shardHarm("zeroed", func(d *nodetest.Drive, s node.Shard) bool { return d.Zero(s) }),
		{"swapped", func(r *rig, ref Ref, i int) {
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
		{"EIO", func(r *rig, ref Ref, i int) { r.drive(ref.Drives[i]).Fail(nodetest.Read, errEIO, 0) }, false, false},
		{"out", func(r *rig, ref Ref, i int) { r.drive(ref.Drives[i]).SetOut(true) }, false, false},
		{"gone", func(r *rig, ref Ref, i int) { r.router.Remove(ref.Drives[i]) }, false, false},
		{"slow", func(r *rig, ref Ref, i int) { r.drive(ref.Drives[i]).Slow(nodetest.Read, time.Hour) }, false, false},
	}
}

func (r *rig) small(s erasure.Scheme, length int) PutSpec {
	spec := r.spec(s, int64(length))
	spec.BlockLen = tiny
	return spec
}

// The test applies every pair of faults to every pair of shards. Full and ranged reads must return
// the correct bytes, only damaged shards may be reported, and Check and Rebuild must find and
// repair them.
func TestAnyMFaultsAreSurvived(t *testing.T) {
	slowtest.Integration(t)
	if testing.Short() {
		t.Skip("skipping exhaustive test in short mode")
	}
	scheme := erasure.Scheme{K: 4, M: 2}
	stripe := tiny * scheme.K
	for _, size := range []int{1, tiny - 1, tiny, tiny + 1, stripe - 1, stripe, stripe + 1, 3*stripe + 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				data := randomBytes(size, uint64(size))
				for a := range scheme.Shards() {
					for b := range a {
						for _, x := range harms() {
							for _, y := range harms() {
								survive(t, scheme, data, []int{a, b}, []harm{x, y})
							}
						}
					}
				}
			})
		})
	}
}

// This is like TestToleratesAnyMFaults, but uses a random sample of the fault combinations.
func TestAnyMFaultsOfLargerSchemesAreSurvived(t *testing.T) {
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
					how := make([]harm, scheme.M)
					for i := range how {
						how[i] = harms()[rng.IntN(len(harms()))]
					}
					survive(t, scheme, randomBytes(1+rng.IntN(3*tiny*scheme.K), rng.Uint64()), rng.Perm(scheme.Shards())[:scheme.M], how)
				}
			})
		})
	}
}

// checkFaultTolerance injects faults into the given shards, and verifies reads and the rebuild.
func survive(t *testing.T, scheme erasure.Scheme, data []byte, at []int, how []harm) {
	reported := make(chan node.Shard, 100)
	r := newRig(t, scheme.Shards(), func(c *Config) {
		c.OnDamage = func(s node.Shard, _ id.Drive, _ error) { reported <- s }
	})
	ref := r.put(r.small(scheme, len(data)), data)
	lasting, unreadable := map[int]bool{}, false
	what := fmt.Sprintf("%s, %d bytes", scheme, len(data))
	for n, i := range at {
		how[n].do(r, ref, i)
		lasting[i], unreadable = how[n].lasting, unreadable || how[n].name == "EIO"
		what += fmt.Sprintf(", shard %d %s", i, how[n].name)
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
	r.heal(what, ref, lasting, data)
}

// rebuildAndVerify rebuilds the shards that Check reports, and verifies them by reading with as few
// other shards as possible.
func (r *rig) heal(what string, ref Ref, lasting map[int]bool, data []byte) {
	r.t.Helper()
	bad, _ := r.f.Check(context.Background(), ref, true)
	var to []id.Drive
	for _, i := range bad {
		if !lasting[i] {
			r.t.Fatalf("%s: Check wrongly reported shard %d", what, i)
		}
		delete(lasting, i)
		to = append(to, ref.Drives[i])
	}
	for i, bad := range lasting {
		if bad {
			r.t.Fatalf("%s: Check did not find shard %d", what, i)
		}
	}
	if err := r.f.Rebuild(context.Background(), ref, bad, to); err != nil {
		r.t.Fatalf("%s: rebuild: %v", what, err)
	}
	for i := range ref.Drives {
		d := r.drive(ref.Drives[i])
		d.SetOut(false)
		d.Fail(nodetest.Read, nil, 0)
		d.Slow(nodetest.Read, 0)
		r.router.Add(d)
	}
	if bad, err := r.f.Check(context.Background(), ref, true); len(bad) > 0 || err != nil {
		r.t.Fatalf("%s: after the rebuild %v are bad, %v", what, bad, err)
	}
	if n := r.census(); n != len(ref.Drives) {
		r.t.Fatalf("%s: %d shards after the rebuild", what, n)
	}
	blind := ref
	blind.Drives = append([]id.Drive(nil), ref.Drives...)
	for i, hidden := len(bad), 0; i < len(ref.Drives)+len(bad) && hidden < ref.Layout.M; i++ {
		if j := i % len(ref.Drives); !contains(bad, j) {
			blind.Drives[j], hidden = id.Drive{}, hidden+1
		}
	}
	r.mustGet(blind, data)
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
func TestMoreThanMFaultsAreACleanError(t *testing.T) {
	for _, scheme := range []erasure.Scheme{{K: 1}, {K: 1, M: 2}, {K: 3, M: 2}, {K: 4, M: 2}, {K: 8, M: 4}} {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(uint64(scheme.K), 7))
			for range 200 {
				r := newRig(t, scheme.Shards(), nil)
				data := randomBytes(1+rng.IntN(3*tiny*scheme.K), 1)
				ref := r.put(r.small(scheme, len(data)), data)
				lost, what := 0, ""
				all := harms()
				for _, i := range rng.Perm(scheme.Shards())[:scheme.M+1] {
					h := all[rng.IntN(len(all)-1)] // exclude "slow", because a read waits for a slow drive
					if (h.name == "flipped" || h.name == "truncated") && ref.Layout.Stripes() > 1 {
						h = all[0] // one bad block does not make the other stripes unreadable
					}
					h.do(r, ref, i)
					what += fmt.Sprintf(" %d:%s", i, h.name)
					if h.lost {
						lost++
					}
				}
				got, err := r.get(ref, 0, int64(len(data)))
				want := kind.Damaged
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
func TestADamagedBlockDoesNotCondemnItsShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheme := erasure.Scheme{K: 4, M: 2}
		var count atomic.Int32
		r := newRig(t, 6, func(c *Config) { c.OnDamage = func(node.Shard, id.Drive, error) { count.Add(1) } })
		data := randomBytes(6*4*tiny, 3)
		ref := r.put(r.small(scheme, len(data)), data)
		r.drive(ref.Drives[5]).SetOut(true)
		for n := range 6 {
			if i := n % 5; !r.drive(ref.Drives[i]).Flip(shardOf(ref, i), n, n) {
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
func TestEveryFlippedByteIsSeen(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	if testing.Short() {
		t.Skip("skipping exhaustive test in short mode")
	}
	scheme := erasure.Scheme{K: 4, M: 2}
	r := newRig(t, 6, nil)
	data := randomBytes(4096, 9)
	spec := r.spec(scheme, int64(len(data)))
	spec.BlockLen = 512
	ref := r.put(spec, data)
	for i := range 6 {
		d := r.drive(ref.Drives[i])
		for b := range ref.Layout.Stripes() {
			for off := range 512 {
				if !d.Flip(shardOf(ref, i), b, off) {
					t.Fatal("cannot flip a byte")
				}
				r.mustGet(ref, data)
				if bad, err := r.f.Check(context.Background(), ref, true); err != nil || len(bad) != 1 || bad[0] != i {
					t.Fatalf("shard %d, block %d, byte %d: check: %v, %v", i, b, off, bad, err)
				}
				d.Flip(shardOf(ref, i), b, off)
			}
		}
	}
}
