package rebalance

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/proto/metapb"
)

// A script that waits for the rebalance to finish must not see the results for the previous layout.
func TestLayoutChangeInvalidatesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 3)
		w.putObjects(20, 30_000)
		b, stop := w.start(w.config())
		defer stop()
		w.waitFor("settled", isBalanced(w, b))
		leaving := w.layout.View().Drives[1].ID
		w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		if p := b.Progress(); p.Surveyed || p.Layout != w.layout.View().Version {
			t.Fatalf("right after the change: surveyed %t, layout %d, want layout %d", p.Surveyed, p.Layout, w.layout.View().Version)
		}
		for n := 0; ; n++ {
			p := b.Progress()
			if p.Surveyed && p.LeftShards == 0 {
				break
			}
			if n > 36_000 {
				t.Fatal("timed out after an hour")
			}
			time.Sleep(100 * time.Millisecond)
		}
		if n := w.countMisplaced(); n != 0 {
			t.Errorf("progress reported completion with %d shards misplaced", n)
		}
	})
}

// Data written while there are too few nodes counts as crowded until it has been rebalanced.
func TestProgressCountsCrowdedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 2, 3)
		w.putObjects(5, 30_000)
		b, stop := w.start(w.config())
		defer stop()
		w.waitFor("looked", func() bool { return b.Progress().Surveyed })
		if n := b.Progress().Crowded; n != 5 {
			t.Errorf("with two nodes: Crowded = %d, want 5", n)
		}
		w.addNode(3)
		w.waitFor("moved", isBalanced(w, b))
		time.Sleep(10 * time.Second) // only the survey after the last move updates the count
		if n := b.Progress().Crowded; n != 0 {
			t.Errorf("with three nodes: Crowded = %d, want 0", n)
		}
	})
}

// Data written during an outage is placed elsewhere, so a survey is needed even though the final
// state is unchanged.
func TestBriefOutageTriggersSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 4, 3)
		w.putObjects(5, 30_000)
		b, stop := w.start(w.config())
		defer stop()
		w.waitFor("looked", func() bool { return b.Progress().Surveyed })
		for _, alive := range []bool{false, true} {
			w.layout.updateDrive(w.driveIDs()[0], func(d *cluster.DriveView) { d.Alive, d.Since = alive, time.Now() })
			time.Sleep(2 * time.Second)
		}
		if b.Progress().Surveyed {
			t.Error("Surveyed is true before a new survey has run")
		}
		w.waitFor("surveyed again", func() bool { return b.Progress().Surveyed })
	})
}
