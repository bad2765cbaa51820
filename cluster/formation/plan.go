package formation

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/formpb"
)

// Plan describes the cluster to be created.
type Plan struct {
	Cluster     id.Cluster
	Coordinator id.Node
	Nodes       []PlannedNode // sorted by ID
	Scheme      erasure.Scheme
	Groups      int // number of groups for object keys
	Replicas    int // replicas per group
	Created     time.Time
	Keyring     []byte // the sealed root key; nil in plans from release 0.1.0
	expect      int
}

// PlannedNode is a node in a Plan, with the IDs assigned to its drives.
type PlannedNode struct {
	Self
	Drives []PlannedDrive
}

// PlannedDrive is a drive in a Plan.
type PlannedDrive struct {
	ID   id.Drive
	Path string
}

// Drives returns the drives of a node, or nil if the node is not in the plan.
func (p *Plan) Drives(node id.Node) []PlannedDrive {
	for _, n := range p.Nodes {
		if n.ID == node {
			return n.Drives
		}
	}
	return nil
}

// newPlan creates a plan for the given nodes, which must be sorted by ID.
func newPlan(nodes []*formpb.Info, self id.Node, cfg *Config, now time.Time) (*formpb.Plan, error) {
	var counts []int
	for _, n := range nodes {
		counts = append(counts, len(n.Paths))
	}
	d, err := cfg.ChooseParams(counts, cfg.Scheme)
	if err != nil {
		return nil, fmt.Errorf("formation: cannot form a cluster from these nodes: %w", err)
	}
	p := &formpb.Plan{Coordinator: self[:], K: uint32(d.Scheme.K), M: uint32(d.Scheme.M), Groups: uint32(d.Groups), Replicas: uint32(d.Replicas),
		CreatedMs: now.UnixMilli(), Expect: uint32(cfg.Expect)}
	random := func() (b []byte) {
		b = make([]byte, id.Size)
		if err == nil {
			_, err = io.ReadFull(cfg.Rand, b)
		}
		return b
	}
	p.Id, p.Cluster = random(), random()
	for _, n := range nodes {
		planned := &formpb.PlannedNode{Info: n}
		for _, path := range n.Paths {
			planned.Drives = append(planned.Drives, &formpb.PlannedDrive{Id: random(), Path: path})
		}
		p.Nodes = append(p.Nodes, planned)
	}
	if err != nil {
		return nil, fmt.Errorf("formation: generate IDs: %w", err)
	}
	if cfg.GenerateKeyring != nil {
		if p.Keyring, err = cfg.GenerateKeyring(id.Cluster(p.Cluster)); err != nil {
			return nil, fmt.Errorf("formation: generate root key: %w", err)
		}
	}
	_, err = parsePlan(p)
	return p, err
}

// parsePlan validates a plan in protobuf form and converts it to a Plan.
func parsePlan(p *formpb.Plan) (*Plan, error) {
	bad := func(what string) (*Plan, error) { return nil, fmt.Errorf("formation: invalid plan: %s", what) }
	plan := &Plan{Scheme: erasure.Scheme{K: int(p.GetK()), M: int(p.GetM())}, Groups: int(p.GetGroups()), Replicas: int(p.GetReplicas()),
		Created: time.UnixMilli(p.GetCreatedMs()), Keyring: p.GetKeyring(), expect: int(p.GetExpect())}
	var err error
	if plan.Cluster, err = id.FromBytes[id.Cluster](p.GetCluster()); err != nil || plan.Cluster.IsZero() || len(p.Id) != id.Size {
		return bad("missing plan ID or cluster ID")
	}
	if plan.Coordinator, err = id.FromBytes[id.Node](p.Coordinator); err != nil {
		return bad("missing coordinator")
	}
	if err := plan.Scheme.Validate(); err != nil {
		return nil, fmt.Errorf("formation: invalid plan: %w", err)
	}
	if len(p.Nodes) != plan.expect || plan.expect < 1 || plan.expect > maxExpect || plan.Groups < 1 || plan.Replicas < 1 {
		return bad("node, group or replica count out of range")
	}
	if !inPlan(p, plan.Coordinator) {
		return bad("the coordinator is not one of the nodes")
	}
	drives := map[id.Drive]bool{}
	for i, n := range p.Nodes {
		if len(n.Info.GetId()) != id.Size || i > 0 && bytes.Compare(n.Info.Id, p.Nodes[i-1].Info.Id) <= 0 {
			return bad("node IDs are invalid or not sorted")
		}
		node := PlannedNode{Self: Self{ID: id.Node(n.Info.Id), Name: n.Info.Name, Zone: n.Info.Zone, PeerAddress: n.Info.PeerAddress,
			GossipAddress: n.Info.GossipAddress, S3Address: n.Info.S3Address, Paths: n.Info.Paths}}
		if len(n.Drives) == 0 || len(n.Drives) > maxPaths {
			return bad("a node has no drives or too many drives")
		}
		for _, d := range n.Drives {
			name, err := id.FromBytes[id.Drive](d.Id)
			if err != nil || name.IsZero() || drives[name] {
				return bad("missing or duplicate drive ID")
			}
			drives[name] = true
			node.Drives = append(node.Drives, PlannedDrive{ID: name, Path: d.Path})
		}
		plan.Nodes = append(plan.Nodes, node)
	}
	return plan, nil
}
