package fanout

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
)

func newHardDiskEnv(t *testing.T) *testEnv {
	r := newTestEnv(t, 6, defaultHedge)
	for _, d := range r.drives {
		d.SetRotational()
	}
	return r
}

// In each round, another disk has a long queue while the rest read from their caches.
func TestBusyHardDisksCostNoExtraReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHardDiskEnv(t)
		const stripes, rounds = 3, 24
		data := randomBytes(stripes*4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		for round := range rounds {
			for _, d := range r.drives {
				d.SetDelay(nodetest.Read, time.Millisecond)
			}
			r.drives[round/2%4].SetDelay(nodetest.Read, 300*time.Millisecond)
			r.mustGet(ref, data)
		}
		const n = stripes * rounds
		if got, want := r.readCounts(), []int{n, n, n, n, 0, 0}; !slices.Equal(got, want) {
			t.Errorf("reads per drive = %v, want %v", got, want)
		}
		r.f.Close()
	})
}

// A read waits in a long queue while the disk completes the reads of other requests.
func TestHardDiskThatMakesProgressIsNotHedged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHardDiskEnv(t)
		data := randomBytes(4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		r.drives[1].SetDelay(nodetest.Read, 2*time.Second)
		var queued sync.WaitGroup
		queued.Go(func() {
			if _, err := r.get(ref, 0, ref.Layout.Length); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		r.drives[1].SetDelay(nodetest.Read, 100*time.Millisecond)
		for range 20 {
			r.mustGet(ref, data)
		}
		queued.Wait()
		if reads := r.readCounts(); reads[4]+reads[5] > 0 {
			t.Errorf("parity was read: reads per drive = %v", reads)
		}
		r.f.Close()
	})
}

func TestHungHardDiskDelaysOnlyTheFirstReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHardDiskEnv(t)
		for _, d := range r.drives {
			d.SetDelay(nodetest.Read, baseLatency)
		}
		data := randomBytes(4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		r.mustGet(ref, data)
		r.drives[1].SetDelay(nodetest.Read, time.Hour)
		const reads = 100
		took := r.measure(func() {
			for range reads {
				r.mustGet(ref, data)
			}
		})
		if limit := maxStuck*rotationalHedgeMin + reads*baseLatency; took > limit {
			t.Errorf("%d reads took %v, want at most %v", reads, took, limit)
		}
		r.f.Close()
	})
}

func TestWriteWaitsForBusyHardDiskButNotForHungOne(t *testing.T) {
	for delay, wantStored := range map[time.Duration]bool{2 * time.Second: true, time.Minute: false} {
		synctest.Test(t, func(t *testing.T) {
			r := newHardDiskEnv(t)
			r.drives[2].SetDelay(nodetest.Commit, delay)
			data := randomBytes(4*tinyBlock, 1)
			ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
			if stored := ref.Drives[2] != (id.Drive{}); stored != wantStored {
				t.Errorf("commit takes %v: shard stored = %t, want %t", delay, stored, wantStored)
			}
			r.f.Close()
		})
	}
}

// readEndDrive records the read end that was announced to a drive.
type readEndDrive struct {
	node.Drive
	end atomic.Int64
}

func (d *readEndDrive) ReadBlock(ctx context.Context, want node.Spec, n, off int, dst []byte) (uint64, error) {
	d.end.Store(int64(node.ReadEnd(ctx)))
	return d.Drive.ReadBlock(ctx, want, n, off, dst)
}

func TestGetAnnouncesEndOfRangeToHardDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHardDiskEnv(t)
		first := &readEndDrive{Drive: r.drives[0]}
		r.router.Add(first)
		const stripe = 4 * tinyBlock
		data := randomBytes(10*stripe, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		if _, err := r.get(ref, 2*stripe, 3*stripe); err != nil {
			t.Fatal(err)
		}
		if got := first.end.Load(); got != 5 {
			t.Errorf("announced end = %d, want 5", got)
		}
	})
}
