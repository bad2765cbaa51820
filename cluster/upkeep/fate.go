package upkeep

import (
	"context"
	"sync/atomic"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/internal/id"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// Layout provides the current view of the cluster. It is implemented by *cluster.Directory.
type Layout interface {
	View() *cluster.View
}

// Disposition classifies a drive by whether it stays in the cluster.
type Fate uint8

const (
	// Unknown means that the drive is not in the layout, or that the layout is not yet known.
	// Callers must draw no conclusion from it.
	Unknown Fate = iota
	// Staying means that the drive and its node are both active.
	Stays
	// Leaving means that the drive or its node is being drained.
	Leaves
	// Lost means that the drive was marked as lost or removed. Its data must be rebuilt on other
	// drives.
	Lost
)

// DriveSet is an immutable index of the drives in a View.
type Fleet struct {
	View   *cluster.View
	drives map[id.Drive]known
}

type known struct {
	drive *cluster.DriveView
	fate  Fate
	state cluster.DriveState
}

// NewDriveSet returns the DriveSet for v.
func NewFleet(v *cluster.View) *Fleet {
	leaving := map[id.Node]bool{}
	for i := range v.Nodes { // This includes lost nodes, whose drives are marked as lost one at a time.
		leaving[v.Nodes[i].ID] = v.Nodes[i].State != metapb.Node_ACTIVE
	}
	f := &Fleet{View: v, drives: make(map[id.Drive]known, len(v.Drives))}
	for i := range v.Drives {
		d := &v.Drives[i]
		fate := Stays
		switch {
		case d.State == metapb.Drive_GONE || d.State == metapb.Drive_RETIRED:
			fate = Lost
		case d.State == metapb.Drive_DRAINING || leaving[d.Node]:
			fate = Leaves
		}
		f.drives[d.ID] = known{d, fate, cluster.StateOf(d, leaving[d.Node])}
	}
	return f
}

// Disposition returns the disposition of drive d.
func (f *Fleet) Fate(d id.Drive) Fate { return f.drives[d].fate }

// Drive returns the View's entry for d, or nil if there is none.
func (f *Fleet) Drive(d id.Drive) *cluster.DriveView { return f.drives[d].drive }

// Alive reports whether d is reachable and in service.
func (f *Fleet) Alive(d id.Drive) bool {
	v := f.drives[d].drive
	return v != nil && v.Alive && !v.Status.Out
}

// AcceptsShards reports whether d can receive new shards and replicas. The drive must be staying,
// healthy and not full.
func (f *Fleet) Takes(d id.Drive) bool {
	return f.drives[d].state == cluster.DriveActive
}

// CanRebuild reports whether enough other drives accept shards to rebuild the contents of d.
func (f *Fleet) Rebuilds(d id.Drive) bool {
	others := 0
	for other := range f.drives {
		if other != d && f.Takes(other) {
			others++
		}
	}
	return others >= f.View.Scheme.Shards()
}

// Candidates returns all placement candidates. A candidate is marked healthy if eligible returns
// true for it.
func (f *Fleet) Candidates(fit func(id.Drive) bool) []placement.Candidate {
	all := f.View.Candidates()
	for i := range all {
		all[i].Healthy = fit(all[i].ID)
	}
	return all
}

// DriveSetCache caches the DriveSet of the latest View. It is safe for concurrent use.
type Eye struct {
	Layout Layout
	latest atomic.Pointer[Fleet]
}

// Current returns the DriveSet of the latest View.
func (e *Eye) Fleet() *Fleet {
	v := e.Layout.View()
	if f := e.latest.Load(); f != nil && f.View == v {
		return f
	}
	f := NewFleet(v)
	e.latest.Store(f)
	return f
}

// SetDriveState changes the state of drive d. It returns kind.Conflict unless the current state is
// listed in from. If removed is true, an operator requested the removal, and the drive does not
// rejoin automatically.
func SetState(ctx context.Context, m Metadata, nowMs int64, d id.Drive, removed bool, to metapb.Drive_State, from ...metapb.Drive_State) error {
	for _, old := range from {
		if err := cluster.CheckDriveChange(old, to); err != nil {
			return err
		}
	}
	cmd := &metapb.Command{NowMs: nowMs, Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{
		Drive: &metapb.Drive{Id: d[:], State: to, Removed: removed}, StateOnly: true, IfState: from}}}
	_, err := m.Apply(ctx, meta.SystemGroup, cmd)
	return err
}

// CompleteRemoval records that an operator's removal of a drive is complete, and returns the new
// layout version. The new state is retired if the drive is empty, or gone if it is lost.
//
// It returns kind.Conflict if the layout has changed since the given version, because the operator
// may have canceled the removal or another drive may have been lost.
func TakeOut(ctx context.Context, m Metadata, nowMs int64, d id.Drive, to metapb.Drive_State, version uint64) (uint64, error) {
	done, err := m.Apply(ctx, meta.SystemGroup, &metapb.Command{NowMs: nowMs, Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{
		Drive: &metapb.Drive{Id: d[:], State: to, Removed: true}, StateOnly: true, IfVersion: version}}})
	return done.GetLayoutVersion(), err
}

// Removed reports whether an operator has requested the removal of d.
func (f *Fleet) Removed(d id.Drive) bool {
	v := f.drives[d].drive
	return v != nil && v.Removed
}
