package fanout

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/nodetest"
)

// A data drive and the first hedge target both hang. If the last block of the stripe is short, the
// hedged read must not go to the hung drive.
func TestLateHedgedReadIsHedgedAgain(t *testing.T) {
	for _, hang := range [][]int{{1, 4}, {3}, {3, 4}, {0, 3}} {
		synctest.Test(t, func(t *testing.T) {
			r := newTestEnv(t, 6, defaultHedge)
			for _, d := range r.drives {
				d.SetDelay(nodetest.Read, time.Millisecond)
			}
			data := randomBytes(4*tinyBlock-50, 1) // the last block is shorter
			ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
			for range 5 {
				r.mustGet(ref, data)
			}
			for _, i := range hang {
				r.drive(ref.Drives[i]).SetDelay(nodetest.Read, time.Minute)
			}
			if took := r.measure(func() { r.mustGet(ref, data) }); took > 3*time.Second {
				t.Errorf("with shards %v hanging a read took %v", hang, took)
			}
			r.f.Close()
		})
	}
}

// baseLatency is the normal read latency in the tests below.
const baseLatency = 8 * time.Millisecond

// newWarmedUpEnv returns an environment whose drives all have the same measured latency, and a
// function that times a read of one object.
func newWarmedUpEnv(t *testing.T, stripes int) (r *testEnv, read func() time.Duration) {
	r = newTestEnv(t, 6, defaultHedge)
	for _, d := range r.drives {
		d.SetDelay(nodetest.Read, baseLatency)
	}
	data := randomBytes(stripes*4*tinyBlock, 1)
	ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
	read = func() time.Duration { return r.measure(func() { r.mustGet(ref, data) }) }
	for range 30 {
		read()
	}
	return r, read
}

// The prefetched stripe must not wait for the slow drive again.
func TestNewlySlowDriveCostsOneHedgeDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, read := newWarmedUpEnv(t, 10)
		r.drives[1].SetDelay(nodetest.Read, 300*time.Millisecond)
		if took := read(); took > 11*baseLatency+time.Millisecond {
			t.Errorf("ten stripes took %v", took)
		}
		r.f.Close()
	})
}

// One late read is enough to mark the drive as slow. The periodic probes must not delay reads
// either.
func TestKnownSlowDriveAddsNoLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, read := newWarmedUpEnv(t, 1)
		r.drives[1].SetDelay(nodetest.Read, 300*time.Millisecond)
		read()
		before := r.readCounts()[1]
		for n := range 3 * probePeriod {
			time.Sleep(time.Second)
			if took := read(); took != baseLatency {
				t.Errorf("read %d took %v", n, took)
			}
		}
		if n := r.readCounts()[1] - before; n != 3 {
			t.Errorf("the slow drive was probed %d times, want 3", n)
		}
		r.f.Close()
	})
}

// A read counts as late if the other reads of its stripe are fast, even if all drives have a
// history of high latency.
func TestHedgeThresholdAdaptsToFastPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, defaultHedge)
		data := randomBytes(4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		all := func(d time.Duration) {
			for _, x := range r.drives {
				x.SetDelay(nodetest.Read, d)
			}
		}
		for n := range 20 { // raise the expected latency to several hundred milliseconds
			all(time.Duration(1+n%2*200) * time.Millisecond)
			r.mustGet(ref, data)
		}
		all(time.Millisecond)
		r.drives[2].SetDelay(nodetest.Read, 10*time.Second)
		if took := r.measure(func() { r.mustGet(ref, data) }); took > 15*time.Millisecond {
			t.Errorf("with one hung drive and five at 1 ms, a read took %v", took)
		}
		r.f.Close()
	})
}
