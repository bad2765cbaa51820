package diagnostics

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/node/drive"
	"holdfast/proto/metapb"
)

// Drive is a local drive. It is implemented by *drive.Drive.
type Drive interface {
	MeasureSpeed(ctx context.Context, duration time.Duration) (drive.Speed, error)
}

// Object is a temporary object that users cannot see. It is implemented by *object.Probe.
type Object interface {
	CommitTime() time.Duration
	Get(ctx context.Context, w io.Writer) error
	Delete(ctx context.Context)
}

// Config configures a Node. All fields are required.
type Config struct {
	// View returns the current view of the cluster.
	View func() *cluster.View
	// Dial returns a connection to another node. It is not called on a standalone server.
	Dial func(address string) grpc.ClientConnInterface
	// Drive returns a local drive, and reports whether the drive is in service.
	Drive func(id.Drive) (Drive, bool)
	// Put stores a temporary object.
	Put func(ctx context.Context, body io.Reader, size int64) (Object, error)
	// WriteSettings, WriteLog and WriteMetrics write the files of a bundle. They must not write
	// secrets.
	WriteSettings, WriteLog, WriteMetrics func(io.Writer) error
	// Version is the program's version, and Started is the time at which the server started.
	Version string
	Started time.Time
}

func (c *Config) validate() error {
	if c.View == nil || c.Dial == nil || c.Drive == nil || c.Put == nil || c.WriteSettings == nil || c.WriteLog == nil || c.WriteMetrics == nil {
		return errors.New("diagnostics: all functions in Config are required")
	}
	return nil
}

// Node runs diagnostics on the local node, and coordinates them for the cluster. It is safe for
// concurrent use.
type Node struct {
	cfg        Config
	lease      lease
	reserved   sync.Map      // resources that a measurement is using; see reserve
	collecting chan struct{} // semaphore held while the files of a bundle are collected
}

// New returns a Node.
func New(cfg Config) (*Node, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	return &Node{cfg: cfg, collecting: make(chan struct{}, 1)}, nil
}

// Member identifies a node of the cluster.
type Member struct {
	ID string `json:"id"`
	// Name is the node's name, or its ID if it has no name or shares it with another node.
	Name string `json:"name"`
}

// member is a Member together with its current state.
type member struct {
	Member
	view *cluster.NodeView
}

// members returns the nodes that are running or only temporarily offline, sorted by name.
func members(v *cluster.View) (all []member) {
	uses := map[string]int{}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Local || n.Alive || !n.Removed && n.State != metapb.Node_GONE {
			all = append(all, member{Member{n.ID.String(), n.Name}, n})
			uses[n.Name]++
		}
	}
	for i := range all {
		if m := &all[i]; m.Name == "" || uses[m.Name] > 1 {
			m.Name = m.ID
		}
	}
	slices.SortFunc(all, func(a, b member) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Members returns the nodes that are running or only temporarily offline, sorted by name.
func (n *Node) Members() (all []Member) {
	for _, m := range members(n.cfg.View()) {
		all = append(all, m.Member)
	}
	return all
}
