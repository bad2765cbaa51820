package operations

import (
	"strings"
	"testing"

	"holdfast/cluster"
	"holdfast/erasure"
	"holdfast/proto/metapb"
)

func TestAccumulatedReadErrorsAdviseDraining(t *testing.T) {
	w, _, o := newSingleNode(t, erasure.Scheme{K: 2, M: 1}, 4)
	if err := o.setDriveState(t.Context(), driveID(0, 2), false, metapb.Drive_DRAINING); err != nil {
		t.Fatal(err)
	}
	w.editView = func(v *cluster.View) {
		for i, n := range []int64{drainAdviceReadErrors - 1, drainAdviceReadErrors, drainAdviceReadErrors} {
			v.Drives[i].Status.ReadErrors = n
		}
	}
	if notes := o.Status(t.Context()).Notes; len(notes) != 1 || !strings.Contains(notes[0], "drive drain a0d1") {
		t.Errorf("got notes %q, want one for the second drive", notes)
	}
}
