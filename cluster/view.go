package cluster

import (
	"slices"
	"time"

	"holdfast/cluster/placement"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// View is the cluster at one moment: what the layout in the system group says (the truth), and what
// gossip and polling found out about who is alive (a hint). It is never changed once it is published.
type View struct {
	// Version is the layout's: the index of the last command that changed it.
	Version uint64
	// Level is the protocol level at which the cluster works; 0 while that is not known, and then nothing may be used
	// that an older node would misread.
	Level    release.Level
	Cluster  id.Cluster
	Scheme   erasure.Scheme
	Nodes    []NodeView
	Drives   []DriveView // in the order of their IDs
	Settings *metapb.Settings
}

// NodeView is one node of a View.
type NodeView struct {
	ID          id.Node
	Name, Zone  string
	PeerAddress string // host:port of gRPC; "" if it has none
	S3Address   string
	Storage     bool
	State       metapb.Node_State
	Removed     bool // by an operator: it does not come back by itself
	Local       bool
	Alive       bool
	Since       time.Time // when Alive last changed, as seen from here
	// Program is what it runs, or ran when it was last there; zero: 0.1.0, which does not say.
	Program Program
}

// Program is a node's version.
type Program struct {
	Version  string
	Levels   release.Range
	Replaced time.Time // when the version changed last; zero: never
}

// DriveView is one drive of a View.
type DriveView struct {
	ID    id.Drive
	Node  id.Node
	Zone  string
	State metapb.Drive_State
	// Removed by an operator: it does not come back by itself.
	Removed bool
	Changed time.Time // when State last changed
	Local   bool
	// CapacityBytes is its share in placement: what the layout says, the same on every node.
	CapacityBytes int64
	// Alive: its node answers and says that the drive is not out.
	Alive  bool
	Since  time.Time   // when Alive last changed, as seen from here
	Status node.Status // the newest known; of a drive that is not alive, the last one
}

// StillNeeded reports whether a node runs with drives that are not retired. Even if it was removed, nothing may lock it out.
func (v *View) StillNeeded(n *NodeView) bool {
	return n.Alive && slices.ContainsFunc(v.Drives, func(d DriveView) bool { return d.Node == n.ID && d.State != metapb.Drive_RETIRED })
}

// Candidates are the drives that exist, in the order of their IDs. Healthy are those that shards of
// new data may go to now.
func (v *View) Candidates() []placement.Candidate {
	active := make(map[id.Node]bool, len(v.Nodes))
	for i := range v.Nodes {
		active[v.Nodes[i].ID] = v.Nodes[i].State == metapb.Node_ACTIVE
	}
	all := make([]placement.Candidate, 0, len(v.Drives))
	for i := range v.Drives {
		d := &v.Drives[i]
		if d.State == metapb.Drive_GONE || d.State == metapb.Drive_RETIRED {
			continue
		}
		all = append(all, placement.Candidate{
			ID: d.ID, Zone: d.Zone, Node: d.Node, Weight: float64(d.CapacityBytes),
			Healthy: StateOf(d, !active[d.Node]) == DriveActive,
		})
	}
	return all
}
