package repair

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// refs returns the Ref of every data record.
func (e *testEnv) refs() (refs []fanout.Ref) {
	e.t.Helper()
	for g := uint32(1); g <= e.meta.Groups(); g++ {
		_, err := shardmove.EachRecord(e.t.Context(), e.meta, g, shardmove.NewDataScan(id.Drive{}), func(d *metapb.DataRecord) error {
			ref, err := shardmove.RefFromRecord(d)
			refs = append(refs, ref)
			return err
		})
		must(e.t, err)
	}
	return refs
}

// isReferenced reports whether any record references drive d.
func (e *testEnv) isReferenced(d id.Drive) bool {
	e.t.Helper()
	return slices.ContainsFunc(e.refs(), func(r fanout.Ref) bool { return slices.Contains(r.Drives, d) })
}

// markLost marks the given drives as lost.
func (e *testEnv) markLost(l *fakeLayout, drives ...id.Drive) {
	e.t.Helper()
	for _, d := range drives {
		e.putDrive(d, metapb.Drive_GONE)
		l.updateDrive(d, setGone)
	}
	e.repair.cfg.Groups = newGroupsLeading(0, 1, 2, 3)
}

// Four of the six drives of a data ID are marked as lost, although 4+2 tolerates only two. Of those
// four, one is offline and another has lost its shard.
func TestRebuildReadsFromLostDrivesWhenNeeded(t *testing.T) {
	w := newTestEnv(t, 12)
	l := w.layout
	ref := w.refs()[0]
	w.markLost(l, ref.Drives[:4]...)
	for i, d := range w.drives {
		switch d.Status().ID {
		case ref.Drives[3]:
			d.SetOffline(true)
		case ref.Drives[0]:
			for _, s := range w.shards(w.drives[i]) {
				if s.Data == ref.Data {
					d.Drop(s)
				}
			}
		}
	}
	w.repairUntilIdle()
	for _, d := range ref.Drives[:4] {
		if w.isReferenced(d) {
			t.Errorf("records still reference lost drive %s", d)
		}
	}
	w.readAll()
}

// A shard was being written to the drive when it was marked as lost.
func TestLateReferenceToLostDriveIsRepaired(t *testing.T) {
	w := newTestEnv(t, 8)
	l := w.layout
	lost := w.drives[2].Status().ID
	w.markLost(l, lost)
	w.repairUntilIdle()
	ref := w.refs()[0]
	must(t, shardmove.Swap(t.Context(), w.meta, 1, ref, []shardmove.Move{{Index: 0, To: lost}}))
	w.repairUntilIdle()
	if w.isReferenced(lost) {
		t.Errorf("%s still references the lost drive", ref.Data)
	}
	w.readAll()
}

// The data on a removed drive may be needed until the drive is retired.
func TestWipeAdviceIsLoggedOnlyAfterRetirement(t *testing.T) {
	w := newTestEnv(t, 8)
	l := w.layout
	var log bytes.Buffer
	w.repair.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
	set := func(s metapb.Drive_State) {
		l.updateDrive(w.drives[2].Status().ID, func(d *cluster.DriveView) { d.Local, d.Removed, d.State, d.Status.Shards = true, true, s, 5 })
		w.advanceMonitor(w.repair, time.Minute)
	}
	set(metapb.Drive_GONE)
	if text := log.String(); strings.Contains(text, "empty its directory") || !strings.Contains(text, "leave it as it is") {
		t.Errorf("log during the rebuild: %s", text)
	}
	set(metapb.Drive_RETIRED)
	if text := log.String(); strings.Count(text, "empty its directory") != 1 {
		t.Errorf("log after retirement: %s", text)
	}
}

// A data record references too few shards for a rebuild, and then another of its drives is lost.
func TestAbandonedDataReleasesLostDrive(t *testing.T) {
	w := newTestEnv(t, 12)
	ref := w.refs()[0]
	must(t, shardmove.Swap(t.Context(), w.meta, 1, ref, []shardmove.Move{{Index: 0}, {Index: 1}, {Index: 2}}))
	lost := ref.Drives[3]
	w.markLost(w.layout, lost)
	w.repairUntilIdle()
	if w.isReferenced(lost) {
		t.Error("a record still references the drive")
	}
}
