package fanout

import (
	"bytes"
	"context"
	"errors"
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

// defaultHedge restores the production hedge delays. Use it only with a fake clock.
func defaultHedge(c *Config) { c.hedgeMin, c.hedgeMax, c.hedgeInitial = 0, 0, 0 }

func (e *testEnv) readCounts() []int {
	n := make([]int, len(e.drives))
	for i, d := range e.drives {
		n[i] = d.Calls(nodetest.Read)
	}
	return n
}

func TestRangeReadsOnlyNeededBlocks(t *testing.T) {
	r := newTestEnv(t, 6, nil)
	data := randomBytes(3*4*tinyBlock-50, 1) // last stripe: blocks of ceil(142/4) = 36
	ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
	for _, c := range []struct {
		off, n int64
		want   [6]int
	}{
		{0, 1, [6]int{1}},
		{tinyBlock - 1, 1, [6]int{1}},
		{tinyBlock, tinyBlock, [6]int{0, 1}},
		{tinyBlock - 1, 2, [6]int{1, 1}},
		{0, 4 * tinyBlock, [6]int{1, 1, 1, 1}},
		{4*tinyBlock - 1, 2, [6]int{1, 0, 0, 1}},
		{8*tinyBlock + 36, 36, [6]int{0, 1}},
		{int64(len(data)) - 1, 1, [6]int{0, 0, 0, 1}},
		{0, int64(len(data)), [6]int{3, 3, 3, 3}},
		{5, 0, [6]int{}},
	} {
		before := r.readCounts()
		got, err := r.get(ref, c.off, c.n)
		if err != nil || !bytes.Equal(got, data[c.off:c.off+c.n]) {
			t.Fatalf("range %d+%d: wrong bytes or %v", c.off, c.n, err)
		}
		for i, n := range r.readCounts() {
			if n-before[i] != c.want[i] {
				t.Errorf("range %d+%d: %d reads of shard %d, want %d", c.off, c.n, n-before[i], i, c.want[i])
			}
		}
	}
}

// When decoding is needed, direct reads are widened so that they also serve as input for decoding.
func TestDegradedRangeReadsEachBlockOnce(t *testing.T) {
	r := newTestEnv(t, 6, nil)
	data := randomBytes(4*tinyBlock, 1)
	ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
	ref.Drives[1] = id.Drive{}
	before := r.readCounts()
	got, err := r.get(ref, tinyBlock-5, tinyBlock+20)
	if err != nil || !bytes.Equal(got, data[tinyBlock-5:2*tinyBlock+15]) {
		t.Fatalf("wrong bytes or %v", err)
	}
	sum := 0
	for i, n := range r.readCounts() {
		if n -= before[i]; n > 1 {
			t.Errorf("%d reads of shard %d", n, i)
		}
		sum += n
	}
	if sum != 4 {
		t.Errorf("%d reads", sum)
	}
}

// A drive that is known to be missing causes no delay and no damage report.
func TestGetSkipsMissingDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, func(c *Config) {
			defaultHedge(c)
			c.OnDamage = func(s node.Shard, _ id.Drive, _ error) { t.Errorf("shard %d was reported", s.Index) }
		})
		data := randomBytes(3*4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		ref.Drives[1] = id.Drive{}
		r.router.Remove(ref.Drives[3])
		start := time.Now()
		r.mustGet(ref, data)
		if time.Since(start) > 0 {
			t.Errorf("waited %v", time.Since(start))
		}
		if n := r.readCounts(); n[1] != 0 || n[3] != 0 || n[4] != 3 || n[5] != 3 {
			t.Errorf("reads %v", n)
		}
	})
}

// The damage affects every stripe, but must be reported only once.
func TestDamageIsReportedOncePerRequest(t *testing.T) {
	reports := make(chan node.Shard, 100)
	r := newTestEnv(t, 6, func(c *Config) { c.OnDamage = func(s node.Shard, _ id.Drive, _ error) { reports <- s } })
	data := randomBytes(8*4*tinyBlock, 1)
	ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
	r.drives[0].Zero(shardOf(ref, 0))
	r.drives[2].Drop(shardOf(ref, 2))
	for n := 1; n <= 2; n++ {
		r.mustGet(ref, data)
		r.f.Close()
		if len(reports) != 2*n {
			t.Errorf("%d reports after %d reads", len(reports), n)
		}
	}
}

// A hung drive costs one hedge delay regardless of the number of stripes, and no delay once it is
// known to be slow.
func TestSlowDriveIsHedged(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, defaultHedge)
		for i, d := range r.drives {
			d.SetDelay(nodetest.Read, time.Duration(900+100*i)*time.Microsecond)
		}
		data := randomBytes(20*4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		for range 5 {
			r.mustGet(ref, data)
		}
		healthy := r.measure(func() { r.mustGet(ref, data) })
		if s := r.f.Stats(); s.Hedged != 0 {
			t.Errorf("hedged without need: %+v", s)
		}
		r.drives[1].SetDelay(nodetest.Read, 10*time.Second)
		first := r.measure(func() { r.mustGet(ref, data) })
		if first > healthy+20*time.Millisecond {
			t.Errorf("the first read took %v, a healthy one %v", first, healthy)
		}
		worst := time.Duration(0)
		for range 100 {
			worst = max(worst, r.measure(func() { r.mustGet(ref, data) }))
		}
		if worst > healthy+20*time.Millisecond {
			t.Errorf("the worst read took %v, a healthy one %v", worst, healthy)
		}
		if s := r.f.Stats(); s.Hedged > 30 {
			t.Errorf("too many hedged reads for a drive known to be slow: %+v", s)
		}
		r.drives[1].SetDelay(nodetest.Read, time.Millisecond)
		for range 800 {
			r.mustGet(ref, data)
		}
		before := r.readCounts()[1]
		r.mustGet(ref, data)
		if n := r.readCounts()[1] - before; n != 20 {
			t.Errorf("a recovered drive served %d of 20 blocks", n)
		}
		r.f.Close()
	})
}

func (e *testEnv) measure(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

// All drives are slow in this test.
func TestAtMostMHedgedReadsPerStripe(t *testing.T) {
	for _, scheme := range []erasure.Scheme{{K: 1}, {K: 1, M: 2}, {K: 4, M: 2}, {K: 3, M: 1}} {
		synctest.Test(t, func(t *testing.T) {
			r := newTestEnv(t, scheme.Shards(), defaultHedge)
			for _, d := range r.drives {
				d.SetDelay(nodetest.Read, time.Minute)
			}
			data := randomBytes(scheme.K*tinyBlock, 1)
			ref := r.put(r.smallBlockSpec(scheme, len(data)), data)
			r.mustGet(ref, data)
			sum := 0
			for _, n := range r.readCounts() {
				sum += n
			}
			if sum > scheme.Shards() {
				t.Errorf("%s: %d reads", scheme, sum)
			}
			r.f.Close()
		})
	}
}

// After an error, parity is read without waiting for the hedge delay.
func TestReadErrorFailsOverImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, defaultHedge)
		data := randomBytes(5*4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		r.drives[0].Fail(nodetest.Read, errEIO, 0)
		r.drives[3].FlipBit(shardOf(ref, 3), 2, 2)
		if took := r.measure(func() { r.mustGet(ref, data) }); took != 0 {
			t.Errorf("took %v", took)
		}
	})
}

func TestGetPrefetchesNextStripe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, nil)
		for _, d := range r.drives {
			d.SetDelay(nodetest.Read, 10*time.Millisecond)
		}
		data := randomBytes(10*4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		took := r.measure(func() {
			err := r.f.Get(context.Background(), ref, 0, int64(len(data)), func([]byte) error {
				time.Sleep(2500 * time.Microsecond) // called four times per stripe
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		})
		if took != 110*time.Millisecond {
			t.Errorf("took %v", took)
		}
	})
}

func TestSinkErrorStopsGet(t *testing.T) {
	r := newTestEnv(t, 6, nil)
	data := randomBytes(10*4*tinyBlock, 1)
	ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
	full, calls := errors.New("the client left"), 0
	err := r.f.Get(context.Background(), ref, 0, int64(len(data)), func([]byte) error {
		if calls++; calls == 6 {
			return full
		}
		return nil
	})
	if err != full || calls != 6 {
		t.Errorf("got %v after %d calls", err, calls)
	}
	r.f.Close()
	if s := r.f.Stats(); s.GetBytes+s.HeldBytes != 0 {
		t.Errorf("%+v", s)
	}
}

func TestCanceledGetReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var damage atomic.Int32
		r := newTestEnv(t, 6, func(c *Config) { c.OnDamage = func(node.Shard, id.Drive, error) { damage.Add(1) } })
		data := randomBytes(10*4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		for _, d := range r.drives {
			d.SetDelay(nodetest.Read, time.Hour)
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		err := r.f.Get(ctx, ref, 0, 5, func([]byte) error { return nil })
		if !kind.Is(err, kind.Canceled) || !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		r.f.Close()
		if s := r.f.Stats(); s.GetBytes+s.HeldBytes != 0 || damage.Load() != 0 {
			t.Errorf("%+v, %d reports", s, damage.Load())
		}
	})
}

func TestGetRejectsInvalidArguments(t *testing.T) {
	r := newTestEnv(t, 6, nil)
	ref := r.put(r.smallBlockSpec(scheme42, 100), make([]byte, 100))
	for _, c := range [][2]int64{{-1, 1}, {0, 101}, {100, 1}, {0, -1}, {1 << 62, 1 << 62}} {
		if _, err := r.get(ref, c[0], c[1]); !kind.Is(err, kind.InvalidRange) {
			t.Errorf("range %v: %v", c, err)
		}
	}
	ref.Drives = ref.Drives[:5]
	if _, err := r.get(ref, 0, 1); !kind.Is(err, kind.Corrupt) {
		t.Error(err)
	}
}

// An abandoned read on a hung drive completes while other requests are using pooled buffers.
func TestLateReadDoesNotCorruptOtherBuffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, defaultHedge)
		data, other := randomBytes(3*4*tinyBlock, 1), randomBytes(3*4*tinyBlock, 2)
		ref, refOther := r.put(r.smallBlockSpec(scheme42, len(data)), data), r.put(r.smallBlockSpec(scheme42, len(other)), other)
		for range 20 {
			release := r.drives[1].Hang(nodetest.Read)
			r.mustGet(ref, data)
			hidden := refOther
			hidden.Drives = append([]id.Drive(nil), refOther.Drives...)
			hidden.Drives[1] = id.Drive{}
			var out bytes.Buffer
			err := r.f.Get(context.Background(), hidden, 0, int64(len(other)), func(b []byte) error {
				if release != nil {
					release()
					release = nil
				}
				synctest.Wait() // the late reads fill their buffers now
				out.Write(b)
				return nil
			})
			if err != nil || !bytes.Equal(out.Bytes(), other) {
				t.Fatalf("wrong bytes or %v", err)
			}
		}
		r.f.Close()
		if s := r.f.Stats(); s.GetBytes+s.HeldBytes != 0 {
			t.Errorf("%+v", s)
		}
	})
}
