package planner

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// drawDamagedWorld returns a cluster with ample space, in which any number of drives is draining,
// offline or lost. Its one data ID may have any scheme, and any number of shards without a drive.
func drawDamagedWorld(t *rapid.T) *world {
	w := &world{}
	for range rapid.IntRange(1, 6).Draw(t, "nodes") {
		first, zone := len(w.drives), fmt.Sprint(rapid.IntRange(0, 2).Draw(t, "zone"))
		w.addNode(zone, slices.Repeat([]int64{1 << 20}, rapid.IntRange(1, 4).Draw(t, "drives"))...)
		nodeDrains := rapid.IntRange(0, 4).Draw(t, "node drain") == 4
		for i := first; i < len(w.drives); i++ {
			d := &w.drives[i]
			d.State = rapid.SampledFrom([]State{Staying, Staying, Leaving, Staying, Lost}).Draw(t, "state")
			d.Online = (rapid.IntRange(0, 4).Draw(t, "outage") == 4) == (d.State == Lost)
			if nodeDrains && d.State == Staying {
				d.State = Leaving
			}
		}
	}
	drawScheme := func() erasure.Scheme {
		n := rapid.IntRange(1, min(len(w.drives), 8)).Draw(t, "shards")
		m := rapid.IntRange(0, n-1).Draw(t, "parity")
		return erasure.Scheme{K: n - m, M: m}
	}
	s := drawScheme()
	if w.policy.Scheme = s; rapid.Bool().Draw(t, "scheme change") {
		w.policy.Scheme = drawScheme()
	}
	indexes := make([]int, len(w.drives))
	for i := range indexes {
		indexes[i] = i
	}
	drives := rapid.Permutation(indexes).Draw(t, "placement")[:s.Shards()]
	for i := range drives {
		if rapid.IntRange(0, 5).Draw(t, "unlinked") == 5 {
			drives[i] = -1
		}
	}
	w.addData(s, rapid.SampledFrom([]int64{4 * mib, 20_000}).Draw(t, "length"), drives...)
	return w
}

// countDrives returns the number of the given drives that match.
func (w *world) countDrives(drives []id.Drive, match func(*Drive) bool) (n int) {
	for _, name := range drives {
		n += oneIf(match(w.drive(name)))
	}
	return n
}

// mustMove reports whether shard i is readable on a draining drive, and another drive has to take
// it. A drain leaves the drives that rebuilds need. It may also wait for a rebuild or for more
// online drives, but only if a move would lower the tolerance of the data.
func (w *world) mustMove(ref fanout.Ref, i int) bool {
	if source := w.drive(ref.Drives[i]); source.State != Leaving || !source.Online {
		return false
	}
	spare, harmless, outage := 0, 0, false
	for _, d := range w.drives {
		outage = outage || d.State == Staying && !d.Online
		if d.isTarget() && !slices.Contains(ref.Drives, d.ID) {
			after := ref
			after.Drives = withDrive(ref.Drives, i, d.ID)
			spare, harmless = spare+1, harmless+oneIf(w.tolerates(after).covers(w.tolerates(ref)))
		}
	}
	rebuilds := 0
	if w.countDrives(ref.Drives, isOnline) >= ref.Layout.K {
		rebuilds = len(w.cluster().Missing(ref))
	}
	unreadable := w.tolerates(ref)[byDrive] < 0
	complete := len(w.cluster().Missing(ref)) == 0 && w.countDrives(ref.Drives, isOnline) == len(ref.Drives)
	enoughDrives := len(w.cluster().staying) >= max(len(ref.Drives), w.policy.Scheme.Shards())
	return harmless > rebuilds || spare > rebuilds && (unreadable || complete && enoughDrives && !outage)
}

func TestDrainEndsIfItsShardsAreReadableAndFit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range 20 { // few worlds have a shard of unreadable data on a draining drive
			w := drawDamagedWorld(t)
			w.rebuildsFail = rapid.Bool().Draw(t, "rebuilds fail")
			before := w.refs[0]
			w.settle(t)
			ref := w.refs[0]
			for i, d := range ref.Drives {
				if w.mustMove(ref, i) {
					t.Fatalf("shard %d of %+v stays on its draining drive: %+v\n%+v", i, ref, w.cluster().Next(ref), w)
				}
				// The drives that are missing can return, so their shards and all others must be
				// kept.
				if old := before.Drives; w.countDrives(old, isOnline) < before.Layout.K && d != old[i] && !(w.drive(old[i]).Online && w.drive(d).Online) {
					t.Fatalf("shard %d of unreadable data was dropped: %+v became %+v\n%+v", i, before, ref, w)
				}
			}
		}
	})
}
