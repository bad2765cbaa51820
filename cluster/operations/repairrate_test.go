package operations

import (
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/internal/release"
)

func TestRepairRateRequiresFinishedUpgrade(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{1, 1, 1, 1})
	o := w.newOperator(nil)
	_, err := o.SetRepairRate(t.Context(), 64<<20)
	wantRejection(t, err, CodeUnsupported)
	for n := range 4 {
		w.setVersion(n, release.Version, uint32(release.Base), uint32(release.SharedRepair), time.Now())
	}
	if _, err := o.FinishUpgrade(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, rate := range []int64{-1, 1, maxRate + 1} {
		_, err := o.SetRepairRate(t.Context(), rate)
		wantRejection(t, err, CodeInvalid)
	}
	for _, rate := range []int64{64 << 20, 0} {
		s, err := o.SetRepairRate(t.Context(), rate)
		if shown := o.Status(t.Context()).Repair.LimitPerNode; err != nil || s.RepairRate != rate || s.RebalanceRate != 0 || shown != rate {
			t.Errorf("rate %d: settings %+v, status shows %d, error %v", rate, s, shown, err)
		}
	}
}
