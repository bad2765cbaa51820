package shardmove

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
type Disposition uint8

const (
	// Unknown means that the drive is not in the layout, or that the layout has not been loaded
	// yet. Callers must not assume anything about such a drive.
	Unknown Disposition = iota
	// Staying means that the drive and its node are both active.
	Staying
	// Leaving means that the drive or its node is being drained.
	Leaving
	// Lost means that the drive was marked as lost or removed. Its data must be rebuilt on other
	// drives.
	Lost
)

// DriveSet is an immutable index of the drives in a View.
type DriveSet struct {
	View   *cluster.View
	drives map[id.Drive]driveEntry
	scale  int64
}

type driveEntry struct {
	drive       *cluster.DriveView
	disposition Disposition
	state       cluster.DriveState
}

// NewDriveSet returns the DriveSet for v.
func NewDriveSet(v *cluster.View) *DriveSet {
	leaving := map[id.Node]bool{}
	for i := range v.Nodes { // This includes lost nodes, whose drives are marked as lost one at a time.
		leaving[v.Nodes[i].ID] = v.Nodes[i].State != metapb.Node_ACTIVE
	}
	f := &DriveSet{View: v, drives: make(map[id.Drive]driveEntry, len(v.Drives))}
	for i := range v.Drives {
		d := &v.Drives[i]
		disposition := Staying
		switch {
		case d.State == metapb.Drive_GONE || d.State == metapb.Drive_RETIRED:
			disposition = Lost
		case d.State == metapb.Drive_DRAINING || leaving[d.Node]:
			disposition = Leaving
		}
		f.drives[d.ID] = driveEntry{d, disposition, cluster.EffectiveDriveState(d, leaving[d.Node])}
	}
	f.scale = f.computeScale()
	return f
}

// Disposition returns the disposition of drive d.
func (s *DriveSet) Disposition(d id.Drive) Disposition { return s.drives[d].disposition }

// Drive returns the View's entry for d, or nil if there is none.
func (s *DriveSet) Drive(d id.Drive) *cluster.DriveView { return s.drives[d].drive }

// Alive reports whether d is reachable and in service.
func (s *DriveSet) Alive(d id.Drive) bool {
	v := s.drives[d].drive
	return v != nil && v.Alive && !v.Status.Out
}

// AcceptsShards reports whether d can receive new shards. It must be a data drive that is staying,
// healthy and not full.
func (s *DriveSet) AcceptsShards(d id.Drive) bool {
	return s.AcceptsReplicas(d) && !s.IsMetadata(d)
}

// CanRebuild reports whether enough other drives accept shards to rebuild the contents of d.
func (s *DriveSet) CanRebuild(d id.Drive) bool {
	others := 0
	for other := range s.drives {
		if other != d && s.AcceptsShards(other) {
			others++
		}
	}
	return s.IsMetadata(d) || others >= s.View.Scheme.Shards()
}

// Candidates returns all candidates for shards. A candidate is marked healthy if eligible returns
// true for it.
func (s *DriveSet) Candidates(eligible func(id.Drive) bool) []placement.Candidate {
	all := s.View.Candidates()
	for i := range all {
		all[i].Healthy = eligible(all[i].ID)
	}
	return all
}

// DriveSetCache caches the DriveSet of the latest View. It is safe for concurrent use.
type DriveSetCache struct {
	Layout Layout
	latest atomic.Pointer[DriveSet]
}

// Current returns the DriveSet of the latest View.
func (c *DriveSetCache) Current() *DriveSet {
	v := c.Layout.View()
	if f := c.latest.Load(); f != nil && f.View == v {
		return f
	}
	f := NewDriveSet(v)
	c.latest.Store(f)
	return f
}

// SetDriveState changes the state of drive d. It returns kind.Conflict unless the current state is
// one of oldStates. The removed argument indicates that an operator requested the drive's removal,
// which prevents the drive from rejoining automatically.
func SetDriveState(ctx context.Context, m Metadata, nowMs int64, d id.Drive, removed bool, newState metapb.Drive_State, oldStates ...metapb.Drive_State) error {
	for _, old := range oldStates {
		if err := cluster.CheckDriveTransition(old, newState); err != nil {
			return err
		}
	}
	cmd := &metapb.Command{NowMs: nowMs, Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{
		Drive: &metapb.Drive{Id: d[:], State: newState, Removed: removed}, StateOnly: true, IfState: oldStates}}}
	_, err := m.Apply(ctx, meta.SystemGroup, cmd)
	return err
}

// CompleteRemoval records that an operator's removal of a drive is complete, and returns the new
// layout version. newState must be Drive_RETIRED if the drive is empty, or Drive_GONE if it is
// lost.
//
// It returns kind.Conflict if the layout has changed since layoutVersion, because the operator may
// have canceled the removal or another drive may have been lost.
func CompleteRemoval(ctx context.Context, m Metadata, nowMs int64, d id.Drive, newState metapb.Drive_State, layoutVersion uint64) (uint64, error) {
	done, err := m.Apply(ctx, meta.SystemGroup, &metapb.Command{NowMs: nowMs, Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{
		Drive: &metapb.Drive{Id: d[:], State: newState, Removed: true}, StateOnly: true, IfVersion: layoutVersion}}})
	return done.GetLayoutVersion(), err
}

// Removed reports whether an operator has requested the removal of d.
func (s *DriveSet) Removed(d id.Drive) bool {
	v := s.drives[d].drive
	return v != nil && v.Removed
}
