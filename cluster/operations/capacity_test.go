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
