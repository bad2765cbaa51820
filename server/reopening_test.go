package server

import (
	"slices"
	"testing"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// TestNobodyWaitsForGivenUpDrives: they are not in the fleet that a corrupt drive goes by. One that may come back is.
func TestNobodyWaitsForGivenUpDrives(t *testing.T) {
	var v cluster.View
	var all []node.Status
	for i, state := range []metapb.Drive_State{metapb.Drive_ACTIVE, metapb.Drive_GONE, metapb.Drive_RETIRED} {
		v.Drives = append(v.Drives, cluster.DriveView{ID: id.Drive{byte(i)}, State: state})
		all = append(all, node.Status{ID: id.Drive{byte(i)}, Out: true})
	}
	if got := withoutGivenUp(slices.Clone(all), &v); !slices.Equal(got, all[:1]) {
		t.Errorf("the fleet is %v", got)
	}
}
