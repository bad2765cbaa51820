package cluster

import (
	"bytes"
	"slices"
	"time"

	"holdfast/cluster/placement"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/meta/fsm"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// View is an immutable snapshot of the cluster. It combines the layout from the system group with
// liveness information from gossip and polling. The layout is authoritative, while the liveness
// information is only advisory.
type View struct {
	// Version is the layout version, which is the log index of the last command that changed the
	// layout.
	Version uint64
	// Level is the cluster's active protocol level, or 0 if it is not known yet. While it is 0,
	// callers must avoid features that older nodes do not understand.
	Level   release.Level
	Cluster id.Cluster
	// Scheme is the erasure coding scheme for new data. Existing data may use other schemes.
	Scheme erasure.Scheme
	// SchemeSet is when an operator last set the scheme, or zero if it is the initial scheme.
	SchemeSet time.Time
	// MaxVoters limits the voters per group while the cluster has metadata drives. It is 0, for no
	// limit, in a cluster that was created by release 0.4.0 or earlier.
	MaxVoters int
	Nodes     []NodeView
	Drives    []DriveView // sorted by ID
	Settings  *metapb.Settings
	// Links lists the broken links, as reported by this node and by the nodes that it exchanges
	// polls with.
	Links []LinkView
	// ShutOut is set if this node reaches other nodes, but none of them can connect to it. Its
	// drives are then not alive, as in the views of the other nodes.
	ShutOut bool
	// MissedNodes is the number of storage nodes that only other nodes can reach.
	MissedNodes int

	hasMetadataDrive bool // a metadata drive is active and online
}

// SetCluster copies the fields of the cluster record to v.
func (v *View) SetCluster(c *metapb.Cluster) {
	v.Cluster, _ = id.FromBytes[id.Cluster](c.GetId())
	v.Level, v.Scheme, v.SchemeSet = fsm.ClusterLevel(c), erasure.Scheme{K: int(c.GetK()), M: int(c.GetM())}, time.Time{}
	v.MaxVoters = int(c.GetMaxVoters())
	if ms := c.GetSchemeSetMs(); ms != 0 {
		v.SchemeSet = time.UnixMilli(ms)
	}
}

// NodeView describes one node in a View.
type NodeView struct {
	ID          id.Node
	Name, Zone  string
	PeerAddress string // host:port of the gRPC server, or "" if there is none
	S3Address   string
	Storage     bool
	State       metapb.Node_State
	Removed     bool // removed by an operator; does not rejoin automatically
	Local       bool
	Alive       bool
	Since       time.Time // when this node last saw Alive change
	// Program describes the software that the node is running or last ran. It is the zero value if
	// that is release 0.1.0, which does not report its version.
	Program Program
}

// Program describes the software version of a node.
type Program struct {
	Version  string
	Levels   release.Range
	Replaced time.Time // when the version last changed, or zero if it never has
}

// DriveView describes one drive in a View.
type DriveView struct {
	ID    id.Drive
	Node  id.Node
	Zone  string
	State metapb.Drive_State
	// Removed is set if an operator removed the drive. Such a drive is not reactivated
	// automatically.
	Removed bool
	Changed time.Time // when State last changed
	// Metadata is set for a metadata drive, which holds metadata replicas and no shards.
	Metadata bool
	Local    bool
	// CapacityBytes is the drive's placement weight. It comes from the layout, so all nodes agree
	// on it.
	CapacityBytes int64
	// Alive is set if the drive's node is reachable and does not report the drive as offline.
	Alive  bool
	Since  time.Time   // when this node last saw Alive change
	Status node.Status // most recently reported status, even if the drive is not alive
}

// StillNeeded reports whether n is alive and has drives that are not retired. Such a node must not
// be locked out of the cluster, even if it was removed.
func (v *View) StillNeeded(n *NodeView) bool {
	return n.Alive && slices.ContainsFunc(v.Drives, func(d DriveView) bool { return d.Node == n.ID && d.State != metapb.Drive_RETIRED })
}

// findDrive returns the entry for d, or nil if there is none.
func (v *View) findDrive(d id.Drive) *DriveView {
	if i, found := slices.BinarySearchFunc(v.Drives, d, func(v DriveView, d id.Drive) int { return bytes.Compare(v.ID[:], d[:]) }); found {
		return &v.Drives[i]
	}
	return nil
}

// IsRetired reports whether the cluster no longer keeps any shards or replicas on d.
func (v *View) IsRetired(d id.Drive) bool {
	drive := v.findDrive(d)
	return drive != nil && drive.State == metapb.Drive_RETIRED
}

// IsMetadata reports whether d is a metadata drive.
func (v *View) IsMetadata(d id.Drive) bool {
	drive := v.findDrive(d)
	return drive != nil && drive.Metadata
}

// IsOnlineMetadata reports whether d is a metadata drive that is online.
func (v *View) IsOnlineMetadata(d id.Drive) bool { return v.IsMetadata(d) && v.IsAlive(d) }

// IsAlive reports whether d is known and reachable.
func (v *View) IsAlive(d id.Drive) bool {
	found := v.findDrive(d)
	return found != nil && found.Alive
}

// IsLocalOnline reports whether d is a local drive that works, even if other nodes cannot reach it.
func (v *View) IsLocalOnline(d *DriveView) bool {
	return d.Local && (d.Alive || v.ShutOut && !d.Status.Out)
}

// IsFallback reports whether d is a data drive in a cluster that has an active metadata drive.
func (v *View) IsFallback(d id.Drive) bool {
	return v.hasMetadataDrive && v.findDrive(d) != nil && !v.IsMetadata(d)
}

// LargeWriteScheme returns the scheme that a large write would use, given the healthy candidates.
func (v *View) LargeWriteScheme(candidates []placement.Candidate) erasure.Scheme {
	return v.writeScheme(candidates, node.MaxShards*erasure.SealedChunk)
}

// CanWrite reports whether the healthy candidates are enough to store data of any size, if
// necessary with a narrower scheme.
func (v *View) CanWrite(candidates []placement.Candidate) bool {
	missing := v.LargeWriteScheme(candidates).WriteQuorum()
	for i := range candidates {
		if candidates[i].Healthy {
			missing--
		}
	}
	return missing <= 0
}

// Candidates returns the data drives that are neither lost nor retired, sorted by ID. A candidate
// is Healthy if it can accept new shards now.
func (v *View) Candidates() []placement.Candidate { return v.candidates(false) }

// MetadataCandidates is like Candidates, but returns the metadata drives.
func (v *View) MetadataCandidates() []placement.Candidate { return v.candidates(true) }

func (v *View) candidates(metadata bool) []placement.Candidate {
	active := make(map[id.Node]bool, len(v.Nodes))
	for i := range v.Nodes {
		active[v.Nodes[i].ID] = v.Nodes[i].State == metapb.Node_ACTIVE
	}
	all := make([]placement.Candidate, 0, len(v.Drives))
	for i := range v.Drives {
		d := &v.Drives[i]
		if d.State == metapb.Drive_GONE || d.State == metapb.Drive_RETIRED || d.Metadata != metadata {
			continue
		}
		all = append(all, placement.Candidate{
			ID: d.ID, Zone: d.Zone, Node: d.Node, Weight: float64(d.CapacityBytes),
			Healthy: EffectiveDriveState(d, !active[d.Node]) == DriveActive,
		})
	}
	return all
}
