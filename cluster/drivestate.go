package cluster

import (
	"slices"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// DriveState is the lifecycle state of a drive as seen by one node. It combines the state stored in
// the layout with the result of polling. DriveTransitions lists the valid transitions.
type DriveState uint8

const (
	// DriveUnknown means that the drive is not in the layout yet.
	DriveUnknown DriveState = iota
	// DriveActive means that the drive accepts new shards and replicas.
	DriveActive
	// DriveFull means that the drive has no free space except for its reserve. The drive serves
	// reads and deletes but accepts no new data.
	DriveFull
	// DriveDown means that the drive is offline (see DriveView.Status for the reason) or its node
	// is unreachable. Its data is not considered lost.
	DriveDown
	// DriveDraining means that the drive or its node is being drained. The drive serves reads while
	// its data is moved to other drives.
	DriveDraining
	// DriveLost means that the drive was replaced, removed or marked as lost. Its data is rebuilt
	// on other drives.
	DriveLost
	// DriveRetired means that the drive holds no data that is still needed.
	DriveRetired
)

// String returns the name of the state as used in the documentation. JSON output and the layout use
// different names; see storedStates.
func (s DriveState) String() string {
	return [...]string{"unknown", "active", "full", "down", "draining", "lost", "retired"}[s]
}

// storedStates returns the states that the layout may record for a drive in state s.
func (s DriveState) storedStates() []metapb.Drive_State {
	switch s {
	case DriveActive, DriveFull:
		return []metapb.Drive_State{metapb.Drive_ACTIVE}
	case DriveDraining: // ACTIVE if the whole node is draining
		return []metapb.Drive_State{metapb.Drive_DRAINING, metapb.Drive_ACTIVE}
	case DriveDown: // a draining drive resumes draining when it returns
		return []metapb.Drive_State{metapb.Drive_ACTIVE, metapb.Drive_DRAINING}
	case DriveLost:
		return []metapb.Drive_State{metapb.Drive_GONE}
	case DriveRetired:
		return []metapb.Drive_State{metapb.Drive_RETIRED}
	}
	return nil
}

// DriveTransition is a valid change from any of the From states to the To state.
type DriveTransition struct {
	From []DriveState
	To   DriveState
	// When describes the cause of the transition.
	When string
}

// DriveTransitions returns all valid drive state transitions. A test checks that the table in
// docs/start/cluster.md matches this list.
func DriveTransitions() []DriveTransition {
	return []DriveTransition{
		{[]DriveState{DriveUnknown}, DriveActive, "its node registers it"},
		{[]DriveState{DriveActive}, DriveFull, "free space on its file system falls to the reserve"},
		{[]DriveState{DriveFull}, DriveActive, "free space exceeds the reserve by 25%"},
		{[]DriveState{DriveActive, DriveFull, DriveDraining}, DriveDown, "an I/O error, a hung disk, a full file system, a missing directory, or an unreachable node"},
		{[]DriveState{DriveDown}, DriveActive, "it comes back online"},
		{[]DriveState{DriveDown}, DriveDraining, "it comes back online and was draining before"},
		{[]DriveState{DriveActive, DriveFull, DriveDown}, DriveDraining, "an operator drains it or its node"},
		{[]DriveState{DriveDraining}, DriveActive, "an operator cancels the drain"},
		{[]DriveState{DriveActive, DriveFull, DriveDown, DriveDraining}, DriveRetired, "it is empty after being drained or removed by an operator"},
		{[]DriveState{DriveDown}, DriveLost, "it is down for longer than `--repair-after`, or is replaced by an empty directory"},
		{[]DriveState{DriveActive, DriveFull, DriveDown, DriveDraining}, DriveLost, "an operator removes it while it still holds data"},
		{[]DriveState{DriveLost}, DriveRetired, "all of its data has been rebuilt"},
		{[]DriveState{DriveRetired}, DriveLost, "metadata that still references it is found"},
		{[]DriveState{DriveLost, DriveRetired}, DriveActive, "it reappears on its node and was not removed by an operator"},
	}
}

// CheckDriveTransition returns an error unless DriveTransitions allows a drive's stored state to
// change as given. A transition from a state to itself is always allowed.
func CheckDriveTransition(from, to metapb.Drive_State) error {
	for _, c := range DriveTransitions() {
		leads := func(s DriveState) bool { return slices.Contains(s.storedStates(), from) }
		if from == to || slices.Contains(c.To.storedStates(), to) && slices.ContainsFunc(c.From, leads) {
			return nil
		}
	}
	return kind.New(kind.InvalidArgument, "cluster: invalid drive state transition from %s to %s", from, to)
}

// EffectiveDriveState returns the lifecycle state of d. nodeDraining indicates that the drive's
// node is being drained.
func EffectiveDriveState(d *DriveView, nodeDraining bool) DriveState {
	switch {
	case d.State == metapb.Drive_GONE:
		return DriveLost
	case d.State == metapb.Drive_RETIRED:
		return DriveRetired
	case !d.Alive || d.Status.Out:
		return DriveDown
	case d.State == metapb.Drive_DRAINING || nodeDraining:
		return DriveDraining
	case d.Status.ReadOnly:
		return DriveFull
	}
	return DriveActive
}
