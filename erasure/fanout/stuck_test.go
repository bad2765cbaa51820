package fanout

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/nodetest"
)

// The delay must not grow with the duration of the upload. The other shards are unreferenced in the
// meantime, and the orphan sweep could delete them.
func TestHungCommitDelayIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, nil)
		release := r.drives[2].Hang(nodetest.Commit)
		var last time.Time
		body := &hookedReader{bytes.NewReader(make([]byte, 8*tinyBlock)), func() {
			time.Sleep(10 * time.Minute)
			last = time.Now()
		}}
		drives, err := r.f.Put(t.Context(), r.smallBlockSpec(scheme42, 8*tinyBlock), body)
		if err != nil || !drives[2].IsZero() {
			t.Errorf("%v, %v", drives, err)
		}
		if took := time.Since(last); took > 15*time.Second {
			t.Errorf("the write ended %v after its body", took)
		}
		release()
		r.f.Close()
	})
}

// Each read on a hung drive pins a buffer, so their number must be limited. The drive must be used
// again after it recovers.
func TestReadsContinueWhileDriveHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, func(c *Config) {
			defaultHedge(c)
			c.maxGetBytes = 20 * 4 * blockBytes(tinyBlock)
		})
		data := randomBytes(4*tinyBlock, 1)
		ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		r.drives[0].SetDelay(nodetest.Read, 100*time.Millisecond) // a drive marked as slow is probed periodically
		for range 20 {
			r.mustGet(ref, data)
			time.Sleep(time.Second)
		}
		r.drives[0].SetDelay(nodetest.Read, 0)
		release := r.drives[0].Hang(nodetest.Read)
		before := r.drives[0].Calls(nodetest.Read)
		for n := range 500 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			err := r.f.Get(ctx, ref, 0, int64(len(data)), func([]byte) error { return nil })
			cancel()
			if err != nil {
				t.Errorf("read %d: %v", n, err)
				break
			}
		}
		if n := r.drives[0].Calls(nodetest.Read) - before; n > maxStuck {
			t.Errorf("the drive was sent %d reads", n)
		}
		release()
		r.f.Close()
		before = r.drives[0].Calls(nodetest.Read)
		for range 2 * probePeriod {
			r.mustGet(ref, data)
		}
		if r.drives[0].Calls(nodetest.Read) == before {
			t.Error("the drive has recovered but is not being read")
		}
	})
}

// If all drives have late reads, a small range must still be served from a single block.
func TestOverloadDoesNotCauseExtraDecoding(t *testing.T) {
	r := newTestEnv(t, 6, nil)
	data := randomBytes(4*tinyBlock, 1)
	ref := r.put(r.smallBlockSpec(scheme42, len(data)), data)
	for _, name := range r.driveIDs {
		r.f.health.forDrive(name).lateReads.Store(int32(maxStuck))
	}
	if _, err := r.get(ref, 0, 1); err != nil {
		t.Fatal(err)
	}
	sum := 0
	for _, n := range r.readCounts() {
		sum += n
	}
	if sum != 1 {
		t.Errorf("%d blocks were read for a byte", sum)
	}
}

// Writes that failed while a drive was slow must not count against it permanently.
func TestRecoveredDriveIsUsedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, nil)
		data := randomBytes(4*tinyBlock, 1)
		r.drives[0].SetDelay(nodetest.Commit, 10*time.Second)
		r.drives[0].SetDelay(nodetest.Delete, time.Second)
		for _, d := range r.drives[1:3] {
			d.Fail(nodetest.Commit, errEIO, 0)
		}
		for range maxStuck {
			if _, err := r.f.Put(t.Context(), r.smallBlockSpec(scheme42, len(data)), bytes.NewReader(data)); err == nil {
				t.Fatal("a write without a quorum succeeded")
			}
			r.f.Close()
		}
		r.drives[0].SetDelay(nodetest.Commit, 0)
		for _, d := range r.drives[1:3] {
			d.Fail(nodetest.Commit, nil, 0)
		}
		if ref := r.put(r.smallBlockSpec(scheme42, len(data)), data); ref.Drives[0].IsZero() {
			t.Error("a healthy drive was skipped")
		}
	})
}
