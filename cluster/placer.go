package cluster

import (
	"slices"

	"holdfast/cluster/placement"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// Drives lists the drives that this process can reach.
type Drives interface {
	All() []node.Drive
}

// Placer chooses writable drives for shards.
type Placer struct {
	// Drives provides the drives in single-process mode, where Directory is nil.
	Drives Drives
	// Directory provides the drives of a cluster.
	Directory *Directory

	avoid []id.Drive
}

// PlaceAvoiding chooses a scheme and drives for data as if the failed drives were offline. The
// other drives of their nodes stay in use, so that the shards remain spread. It requires a
// Directory.
func (p Placer) PlaceAvoiding(data id.Data, length int64, failed []id.Drive) (scheme erasure.Scheme, chosen, spares []id.Drive) {
	p.avoid = failed
	scheme = p.SchemeFor(length)
	chosen, spares = p.Place(data, scheme.Shards())
	return scheme, chosen, spares
}

// candidates returns the candidates of p.Directory.
func (p Placer) candidates() []placement.Candidate {
	all := p.Directory.candidates()
	if len(p.avoid) > 0 {
		all = slices.Clone(all)
		for i := range all {
			all[i].Healthy = all[i].Healthy && !slices.Contains(p.avoid, all[i].ID)
		}
	}
	return all
}

// Place chooses n drives for the shards of the given data and returns them in shard order. It also
// returns a list of spare drives. If fewer than n drives are writable, the remaining entries of
// chosen are zero.
func (p Placer) Place(data id.Data, n int) (chosen, spares []id.Drive) {
	if p.Directory != nil {
		candidates, view := p.candidates(), p.Directory.View()
		if n == 1 {
			candidates = view.UnprotectedCandidates(candidates)
		}
		return placement.Choose(candidates, data, n, view.Scheme.M)
	}
	drives := p.Drives.All()
	candidates := make([]placement.Candidate, 0, len(drives))
	for _, d := range drives {
		s := d.Status()
		candidates = append(candidates, placement.Candidate{
			ID: s.ID, Weight: float64(s.TotalBytes), Healthy: !s.Out && !s.ReadOnly})
	}
	return placement.Choose(candidates, data, n, 0) // all drives are on one node
}

// Full reports whether any drive has no free space except for its reserve.
//
// New shards can be placed on other drives, but inline objects cannot. They are part of the
// metadata, which is always written to the drives that hold the group's replicas. Inline objects
// must not use up the reserve, because Badger writes through a memory mapping and crashes if the
// file system fills up.
func (p Placer) Full() bool {
	if p.Directory != nil {
		s := p.Directory.latest.Load()
		return s.full || slices.ContainsFunc(s.local, func(l localCandidate) bool { return l.drive.Status().ReadOnly })
	}
	return slices.ContainsFunc(p.Drives.All(), func(d node.Drive) bool { return d.Status().ReadOnly })
}

// IsRetiredOrLost reports whether the drive is retired or marked as lost in this node's current
// view.
func (p Placer) IsRetiredOrLost(d id.Drive) bool {
	if p.Directory == nil {
		return false
	}
	return slices.ContainsFunc(p.Directory.View().Drives, func(v DriveView) bool {
		return v.ID == d && (v.State == metapb.Drive_RETIRED || v.State == metapb.Drive_GONE)
	})
}

// candidates returns the placement candidates of the current View. It rechecks the status of local
// drives, so that a drive that has just failed or filled up receives no shards.
func (d *Directory) candidates() []placement.Candidate {
	s := d.latest.Load()
	all, copied := s.candidates, false
	for i := range s.local {
		l := &s.local[i]
		st := l.drive.Status()
		if healthy := !st.Out && !st.ReadOnly; healthy != l.healthy {
			if !copied {
				all, copied = slices.Clone(all), true
				wait.Signal(d.wake)
			}
			all[l.index].Healthy = healthy
		}
	}
	return all
}
