package operations

import (
	"strings"
	"testing"

	"holdfast/cluster"
	"holdfast/erasure"
)

// sizedLayout overrides the drive sizes of a fakeCluster.
type sizedLayout struct {
	*fakeCluster
	totalMiB, freeMiB []int64
}

func (l sizedLayout) View() *cluster.View {
	v := l.fakeCluster.View()
	for i := range v.Drives {
		d := &v.Drives[i]
		d.CapacityBytes = l.totalMiB[i] << 20
		d.Status.TotalBytes, d.Status.FreeBytes = d.CapacityBytes, l.freeMiB[i]<<20
		d.Status.ReserveBytes = 256 << 20
	}
	return v
}

func TestUsableCapacityFollowsPlacementAndReserves(t *testing.T) {
	unequal, equal := []int64{400, 400, 20480, 20480}, []int64{1280, 1280, 1280, 1280}
	for _, c := range []struct {
		name           string
		total, free    []int64
		wantMiB        int64
		problem, limit string
	}{
		{"equal", equal, equal, 2048, "", ""},
		{"unequal", unequal, unequal, 288, "", "cannot be used"},
		{"two almost full", unequal, []int64{260, 260, 20000, 20000}, 8, "large writes fail", "cannot be used"},
		{"one almost full", unequal, []int64{257, 400, 20000, 20000}, 2, "reduced redundancy", "cannot be used"},
	} {
		w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{4})
		s := w.newOperator(func(cfg *Config) { cfg.Layout = sizedLayout{w, c.total, c.free} }).Status(t.Context())
		if got := s.Capacity.UsableFree >> 20; got != c.wantMiB {
			t.Errorf("%s: %d MiB usable, want %d", c.name, got, c.wantMiB)
		}
		for _, pair := range [][2]string{{strings.Join(s.Trouble, ""), c.problem}, {strings.Join(s.Placement, ""), c.limit}} {
			if got, want := pair[0], pair[1]; !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("%s: status reports %q, want %q", c.name, got, want)
			}
		}
	}
}

// reclaimableLayout reports a part of each drive as reclaimable.
type reclaimableLayout struct {
	sizedLayout
	reclaimableMiB int64
	fileSystem     uint64
}

func (l reclaimableLayout) View() *cluster.View {
	v := l.sizedLayout.View()
	for i := range v.Drives {
		v.Drives[i].Status.ReclaimableBytes, v.Drives[i].Status.FileSystem = l.reclaimableMiB<<20, l.fileSystem
	}
	return v
}

// The forecast is derived from Usable - UsableFree, so a deletion must lower that difference.
func TestReclaimableSpaceCountsAsUsable(t *testing.T) {
	total, free := []int64{2048, 2048, 2048, 2048}, []int64{512, 512, 512, 512}
	for _, fileSystem := range []uint64{0, 7} {
		w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{4})
		status := func(mib int64) (Capacity, DriveStatus) {
			s := w.newOperator(func(cfg *Config) { cfg.Layout = reclaimableLayout{sizedLayout{w, total, free}, mib, fileSystem} }).Status(t.Context())
			return s.Capacity, s.Drives[0]
		}
		before, _ := status(0)
		after, drive := status(100)
		if after.Reclaimable != 400<<20 || drive.Reclaimable != 100<<20 || after.Free != before.Free {
			t.Errorf("file system %d: capacity %+v, drive %+v", fileSystem, after, drive)
		}
		if after.UsableFree-before.UsableFree != 200<<20 || after.Usable != before.Usable {
			t.Errorf("file system %d: capacity changed from %+v to %+v, want 200 MiB more free", fileSystem, before, after)
		}
	}
}
