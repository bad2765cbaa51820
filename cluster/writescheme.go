package cluster

import (
	"slices"
	"time"

	"holdfast/cluster/placement"
	"holdfast/erasure"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// SchemePolicy returns the policy that selects the erasure coding scheme for each write.
func (v *View) SchemePolicy() erasure.Policy {
	return erasure.Policy{Scheme: v.Scheme, FullWidth: v.Settings.GetFullWidth() || v.Level < release.SchemeChanges}
}

// SchemeFor returns the scheme for new data of the given length in bytes. It requires a Directory.
func (p Placer) SchemeFor(length int64) erasure.Scheme {
	return p.Directory.View().writeScheme(p.candidates(), length)
}

// writeScheme returns the scheme for new data. If too few drives are online for the write quorum of
// the cluster's scheme, it falls back to a scheme with fewer data shards and the same number of
// parity shards, if possible. The rebalancer widens such data later. Full drives count as online,
// because a narrower scheme would only fill the other drives faster.
func (v *View) writeScheme(candidates []placement.Candidate, length int64) erasure.Scheme {
	s := v.SchemePolicy().SchemeFor(length)
	online, quorum := 0, v.Scheme.WriteQuorum()
	for i := range candidates {
		if candidates[i].Healthy {
			online++
		}
	}
	if online >= quorum || s.M == 0 || v.Level < release.SchemeChanges {
		return s
	}
	for i := range candidates {
		if d := v.findDrive(candidates[i].ID); !candidates[i].Healthy && d != nil && EffectiveDriveState(d, false) == DriveFull {
			online++
		}
	}
	if k := placement.NarrowWidth(candidates, s.Shards(), s.M) - s.M; k > 0 && online < quorum {
		s.K = k
	}
	return s
}

// UnprotectedCandidates filters the candidates for data with scheme 1+0. Every drive that holds
// such data is a single point of failure, so drives that joined later stay empty until the scheme
// has parity. The result contains the active drives that already hold shards. It also contains the
// oldest active drives, unless only newer drives hold shards.
func (v *View) UnprotectedCandidates(candidates []placement.Candidate) []placement.Candidate {
	var active []*DriveView
	var oldest time.Time
	for i := range candidates {
		d := v.findDrive(candidates[i].ID)
		if d == nil || d.State != metapb.Drive_ACTIVE || v.isNodeLeaving(d) {
			continue
		}
		if active = append(active, d); len(active) == 1 || d.Changed.Before(oldest) {
			oldest = d.Changed
		}
	}
	isOldest := func(d *DriveView) bool { return d.Changed.Equal(oldest) }
	isUsed := func(d *DriveView) bool { return d.Status.Shards > 0 }
	// The number of shards on an offline drive may be unknown.
	useOldest := !slices.ContainsFunc(active, isUsed) ||
		slices.ContainsFunc(active, func(d *DriveView) bool { return isOldest(d) && (isUsed(d) || !d.Alive) })
	return slices.DeleteFunc(slices.Clone(candidates), func(c placement.Candidate) bool {
		d := v.findDrive(c.ID)
		return !slices.Contains(active, d) || !isUsed(d) && (!useOldest || !isOldest(d))
	})
}

func (v *View) isNodeLeaving(d *DriveView) bool {
	return slices.ContainsFunc(v.Nodes, func(n NodeView) bool { return n.ID == d.Node && n.State != metapb.Node_ACTIVE })
}
