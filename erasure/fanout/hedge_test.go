package fanout

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/node/nodetest"
)

// A data drive and the first hedge target both hang. If the last block of the stripe is short, the
// hedged read must not go to the hung drive.
func TestASpareThatIsLateIsHedgedToo(t *testing.T) {
	for _, hang := range [][]int{{1, 4}, {3}, {3, 4}, {0, 3}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, 6, defaultHedge)
			for _, d := range r.drives {
				d.Slow(nodetest.Read, time.Millisecond)
			}
			data := randomBytes(4*tiny-50, 1) // the last block is shorter
			ref := r.put(r.small(scheme42, len(data)), data)
			for range 5 {
				r.mustGet(ref, data)
			}
			for _, i := range hang {
				r.drive(ref.Drives[i]).Slow(nodetest.Read, time.Minute)
			}
			if took := r.timed(func() { r.mustGet(ref, data) }); took > 3*time.Second {
				t.Errorf("with shards %v hanging a read took %v", hang, took)
			}
			r.f.Close()
		})
	}
}

// baseLatency is the normal read latency in the tests below.
const usual = 8 * time.Millisecond

// newWarmedUpEnv returns an environment whose drives all have the same measured latency, and a
// function that times a read of one object.
func newUsual(t *testing.T, stripes int) (r *rig, read func() time.Duration) {
	r = newRig(t, 6, defaultHedge)
	for _, d := range r.drives {
		d.Slow(nodetest.Read, usual)
	}
	data := randomBytes(stripes*4*tiny, 1)
	ref := r.put(r.small(scheme42, len(data)), data)
	read = func() time.Duration { return r.timed(func() { r.mustGet(ref, data) }) }
	for range 30 {
		read()
	}
	return r, read
}

// The prefetched stripe must not wait for the slow drive again.
func TestADriveThatBecomesSlowCostsOneDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, read := newUsual(t, 10)
		r.drives[1].Slow(nodetest.Read, 300*time.Millisecond)
		if took := read(); took > 11*usual+time.Millisecond {
			t.Errorf("ten stripes took %v", took)
		}
		r.f.Close()
	})
}

// One late read is enough to mark the drive as slow. The periodic probes must not delay reads
// either.
func TestADriveKnownAsSlowCostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, read := newUsual(t, 1)
		r.drives[1].Slow(nodetest.Read, 300*time.Millisecond)
		read()
		before := r.reads()[1]
		for n := range 3 * probeEvery {
			time.Sleep(time.Second)
			if took := read(); took != usual {
				t.Errorf("read %d took %v", n, took)
			}
		}
		if n := r.reads()[1] - before; n != 3 {
			t.Errorf("the slow drive was probed %d times, want 3", n)
		}
		r.f.Close()
	})
}

// A read counts as late if the other reads of its stripe are fast, even if all drives have a
// history of high latency.
func TestAReadIsLateBesideQuickOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 6, defaultHedge)
		data := randomBytes(4*tiny, 1)
		ref := r.put(r.small(scheme42, len(data)), data)
		all := func(d time.Duration) {
			for _, x := range r.drives {
				x.Slow(nodetest.Read, d)
			}
		}
		for n := range 20 { // raise the expected latency to several hundred milliseconds
			all(time.Duration(1+n%2*200) * time.Millisecond)
			r.mustGet(ref, data)
		}
		all(time.Millisecond)
		r.drives[2].Slow(nodetest.Read, 10*time.Second)
		if took := r.timed(func() { r.mustGet(ref, data) }); took > 15*time.Millisecond {
			t.Errorf("with one hung drive and five at 1 ms, a read took %v", took)
		}
		r.f.Close()
	})
}
