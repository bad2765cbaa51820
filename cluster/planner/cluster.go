package planner

import (
	"slices"

	"holdfast/cluster/placement"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// State tells whether a drive keeps its shards.
type State uint8

// The states of a drive.
const (
	Staying State = iota
	Leaving       // the drive is being drained
	Lost          // the drive's shards must be rebuilt elsewhere, even if it still responds
)

// Drive is the state of a data drive.
type Drive struct {
	ID     id.Drive
	Node   id.Node
	Zone   string
	Weight float64 // see placement.Candidate
	State  State
	Online bool
	// Unprotected is set if the drive may receive data with scheme 1+0.
	Unprotected bool
	// Free is the number of bytes that new shards can use. It is negative if the drive has used
	// part of its reserve.
	Free int64
	// Margin is the part of Free that is left to clients and rebuilds.
	Margin int64
	// Freeing is the space that is expected to be added to Free soon, mainly by deleting replaced shards.
	Freeing int64
}

// room returns the number of bytes that moves and re-encodings may write to d.
func (d *Drive) room() int64 { return d.Free - d.Margin }

func (d *Drive) isTarget() bool { return d.State == Staying && d.Online && d.Weight > 0 }

// Cluster is a snapshot of the drives and the scheme policy. It is safe for concurrent use, except
// for Adjust.
type Cluster struct {
	policy erasure.Policy
	drives []Drive
	index  map[id.Drive]*Drive
	// staying and unprotected are the candidates for the goal of data with and without other shards.
	staying, unprotected []placement.Candidate
}

// New returns the snapshot of a cluster. It takes ownership of drives.
func New(policy erasure.Policy, drives []Drive) *Cluster {
	c := &Cluster{policy: policy, drives: drives, index: make(map[id.Drive]*Drive, len(drives))}
	for i := range drives {
		c.index[drives[i].ID] = &drives[i]
	}
	c.staying = c.candidates(func(d *Drive) bool { return d.State == Staying })
	c.unprotected = c.candidates(func(d *Drive) bool { return d.State == Staying && d.Unprotected })
	return c
}

// drive returns the state of a drive. The zero ID counts as lost. A drive that is not in the snapshot
// may have just been added, so it counts as offline.
func (c *Cluster) drive(name id.Drive) *Drive {
	if d := c.index[name]; d != nil {
		return d
	}
	if name.IsZero() {
		return &Drive{State: Lost}
	}
	return &Drive{ID: name}
}

func (c *Cluster) candidates(eligible func(*Drive) bool) (all []placement.Candidate) {
	for i := range c.drives {
		if d := &c.drives[i]; eligible(d) {
			all = append(all, placement.Candidate{ID: d.ID, Zone: d.Zone, Node: d.Node, Weight: d.Weight, Healthy: true})
		}
	}
	return all
}

// goal returns the drives that should hold data with scheme s. If there are too few, the last IDs
// are zero.
func (c *Cluster) goal(data id.Data, s erasure.Scheme) []id.Drive {
	candidates := c.staying
	if s.Shards() == 1 {
		candidates = c.unprotected
	}
	chosen, _ := placement.Choose(candidates, data, s.Shards(), s.M)
	return chosen
}

// Missing returns the indexes of the shards that have no drive or are on a lost drive.
func (c *Cluster) Missing(ref fanout.Ref) (shards []int) {
	for i, d := range ref.Drives {
		if c.drive(d).State == Lost {
			shards = append(shards, i)
		}
	}
	return shards
}

// Space returns the number of bytes that a move or re-encoding writes to each drive, and the number
// that it will free on each drive.
func (s *Step) Space(ref fanout.Ref) (written, freed map[id.Drive]int64) {
	written, freed = map[id.Drive]int64{}, map[id.Drive]int64{}
	size := ref.Layout.ShardLen()
	for _, m := range s.Moves {
		written[m.To], freed[ref.Drives[m.Index]] = size, size
	}
	if s.Action == Reencode {
		for _, d := range s.To.Drives {
			written[d] = s.To.Layout.ShardLen()
		}
		for _, d := range ref.Drives {
			freed[d] = size
		}
	}
	return written, freed
}

// Adjust adds to the Free and Freeing fields of a drive.
func (c *Cluster) Adjust(name id.Drive, free, freeing int64) {
	d := c.drive(name)
	d.Free, d.Freeing = d.Free+free, d.Freeing+freeing
}

func withDrive(drives []id.Drive, i int, d id.Drive) []id.Drive {
	drives = slices.Clone(drives)
	drives[i] = d
	return drives
}
