package rebalance

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// A drive that repeatedly fills up must not stall its own moves or the moves of other drives.
func TestIntermittentlyFullDriveDoesNotStallMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 4)
		w.putObjects(60, 30_000)
		cfg := w.config()
		cfg.recordsPerSecond = 2 // slow enough that the drive fills up during a survey
		b, stop := w.start(cfg)
		defer stop()
		w.waitFor("idle", isBalanced(w, b))
		d := w.layout.View().Drives[0].ID
		w.addNode(4)
		if w.countMisplaced() == 0 {
			t.Fatal("nothing is to be moved")
		}
		for n := 0; w.countMisplaced() > 0; n++ {
			if n == 100 { // ten minutes
				t.Fatalf("%d shards are not where they should be", w.countMisplaced())
			}
			w.layout.updateDrive(d, func(v *cluster.DriveView) { v.Status.ReadOnly = n%2 == 0 })
			time.Sleep(6 * time.Second)
		}
	})
}

// stallingReader pauses halfway through its data.
type stallingReader struct {
	left, half int
	wait       time.Duration
}

func (r *stallingReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	if r.left == r.half {
		time.Sleep(r.wait)
	}
	n := min(len(p), r.left, r.half)
	r.left -= n
	return n, nil
}

// Uploads in flight at the start of a drain reference the drive only after all surveys have found
// it empty.
func TestDrainCompletesAfterInFlightUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 2) // each object has a shard on every drive
		w.addNode(2)
		d := w.layout.View().Drives[0].ID
		cfg := w.config()
		var empty atomic.Bool
		cfg.Members = func(context.Context) map[uint32][]id.Drive { // the metadata replicas leave the drive last
			m := map[uint32][]id.Drive{}
			for g := range uint32(testGroups + 1) {
				if m[g] = []id.Drive{{99}}; !empty.Load() {
					m[g] = []id.Drive{d}
				}
			}
			return m
		}
		b, stop := w.start(cfg)
		defer stop()
		w.waitFor("idle", isBalanced(w, b))
		const uploads = 20
		done := make(chan error, uploads)
		for i := range uploads {
			go func() {
				body := &stallingReader{left: 100_000, half: 50_000, wait: 2 * time.Minute}
				_, err := w.engine.Put(t.Context(), object.PutRequest{Bucket: "b", Key: fmt.Sprint(i), Body: body, Size: 100_000})
				done <- err
			}()
		}
		synctest.Wait()
		w.layout.updateDrive(d, func(v *cluster.DriveView) { v.State = metapb.Drive_DRAINING })
		for range uploads {
			must(t, <-done)
		}
		if w.bytesByDrive()[d] == 0 {
			t.Fatal("no upload referenced the drive")
		}
		empty.Store(true)
		w.waitFor("the drive is retired", func() bool { return w.driveRecord(d).State == metapb.Drive_RETIRED })
	})
}
