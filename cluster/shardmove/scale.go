package shardmove

import "holdfast/internal/id"

const (
	// drivesPerScale is the number of drives on a node for which the limits of background work are
	// chosen.
	drivesPerScale = 4
	// MaxScale is the largest result of Scale. With more drives, a node's network is the limit.
	MaxScale = 8
)

// Scale returns the factor by which the limits of background work grow with the number of data
// drives per node. It uses the average, because a node's work involves the drives of all nodes.
func (s *DriveSet) Scale() int64 { return max(1, s.scale) }

func (s *DriveSet) computeScale() int64 {
	drives, nodes := 0, map[id.Node]bool{}
	for _, e := range s.drives {
		if !e.drive.Metadata && e.disposition != Lost {
			drives, nodes[e.drive.Node] = drives+1, true
		}
	}
	return int64(min(MaxScale, drives/max(1, len(nodes))/drivesPerScale))
}

// ScaleWeight converts a weight for a semaphore whose size is MaxScale times the basic limit. The
// semaphore then admits Scale times the basic limit.
func (s *DriveSet) ScaleWeight(weight int64) int64 { return weight * MaxScale / s.Scale() }
