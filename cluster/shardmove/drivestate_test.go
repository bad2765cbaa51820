package shardmove

import (
	"testing"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/metatest"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// SetDriveState must apply the transitions listed in cluster.DriveTransitions and reject all others.
func TestSetDriveStateEnforcesTransitions(t *testing.T) {
	refused := 0
	for _, from := range allDriveStates() {
		for _, to := range allDriveStates() {
			groups, drive := metatest.New(1), id.Drive{1}
			put := &metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{IfAbsent: true, Drive: &metapb.Drive{Id: drive[:], State: from}}}}
			if _, err := groups.Apply(t.Context(), meta.SystemGroup, put); err != nil {
				t.Fatal(err)
			}
			err := SetDriveState(t.Context(), groups, 1, drive, false, to, from)
			list, errList := groups.Query(t.Context(), meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{}}})
			if errList != nil || len(list.GetLayout().GetDrives()) != 1 {
				t.Fatalf("%v, %v", list, errList)
			}
			now := list.GetLayout().GetDrives()[0].GetState()
			if cluster.CheckDriveTransition(from, to) != nil {
				refused++
				if !kind.Is(err, kind.InvalidArgument) || now != from {
					t.Errorf("from %s to %s: %v, and the drive is %s", from, to, err, now)
				}
			} else if err != nil || now != to {
				t.Errorf("from %s to %s: %v, and the drive is %s", from, to, err, now)
			}
		}
	}
	if refused != 2 { // lost and retired drives cannot be drained
		t.Errorf("%d transitions were rejected, want 2", refused)
	}
}

func allDriveStates() []metapb.Drive_State {
	return []metapb.Drive_State{metapb.Drive_ACTIVE, metapb.Drive_DRAINING, metapb.Drive_GONE, metapb.Drive_RETIRED}
}
