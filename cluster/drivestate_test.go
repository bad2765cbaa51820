package cluster

import (
	"os"
	"slices"
	"strings"
	"testing"

	"holdfast/node"
	"holdfast/proto/metapb"
)

// TestDriveStateFromView checks how the stored state and the poll result are combined.
func TestDriveStateFromView(t *testing.T) {
	active, draining, gone, retired := metapb.Drive_ACTIVE, metapb.Drive_DRAINING, metapb.Drive_GONE, metapb.Drive_RETIRED
	for _, c := range []struct {
		stored           metapb.Drive_State
		alive, out, full bool
		nodeLeaves       bool
		want             DriveState
	}{
		{stored: active, alive: true, want: DriveActive},
		{stored: active, alive: true, full: true, want: DriveFull},
		{stored: active, alive: true, out: true, want: DriveDown},
		{stored: active, want: DriveDown},
		{stored: active, alive: true, full: true, nodeLeaves: true, want: DriveDraining},
		{stored: draining, alive: true, full: true, want: DriveDraining},
		{stored: draining, want: DriveDown},
		{stored: gone, alive: true, want: DriveLost},
		{stored: gone, nodeLeaves: true, want: DriveLost},
		{stored: retired, alive: true, full: true, want: DriveRetired},
	} {
		d := &DriveView{State: c.stored, Alive: c.alive, Status: node.Status{Out: c.out, ReadOnly: c.full}}
		got := EffectiveDriveState(d, c.nodeLeaves)
		if got != c.want || !slices.Contains(got.storedStates(), c.stored) {
			t.Errorf("%+v is %s", c, got)
		}
	}
}

// TestDriveTransitionsReachEveryState checks that every state is reachable from DriveUnknown and
// can reach DriveRetired.
func TestDriveTransitionsReachEveryState(t *testing.T) {
	reach := func(from DriveState) map[DriveState]bool {
		seen := map[DriveState]bool{from: true}
		for before := 0; before < len(seen); {
			before = len(seen)
			for _, c := range DriveTransitions() {
				if slices.ContainsFunc(c.From, func(s DriveState) bool { return seen[s] }) {
					seen[c.To] = true
				}
			}
		}
		return seen
	}
	for s := DriveUnknown; s <= DriveRetired; s++ {
		if !reach(DriveUnknown)[s] || !reach(s)[DriveRetired] {
			t.Errorf("%s is never reached, or never left", s)
		}
	}
}

// TestDriveTransitionsAreDocumented checks that the diagram in docs/start/cluster.md matches
// DriveTransitions.
func TestDriveTransitionsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/start/cluster.md")
	if err != nil {
		t.Fatal(err)
	}
	var want strings.Builder
	want.WriteString("stateDiagram-v2\n")
	for _, c := range DriveTransitions() {
		for _, s := range c.From {
			want.WriteString("    " + s.String() + " --> " + c.To.String() + ": " + c.When + "\n")
		}
	}
	if want.WriteString("```\n"); !strings.Contains(string(page), want.String()) {
		t.Errorf("the drive state diagram in docs/start/cluster.md is out of date; want\n%s", want.String())
	}
}
