package fsm

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// ErrUnsupportedLevel indicates that a command has fields that this release does not know. The
// replica must stop, because its state would diverge if it ignored those fields.
//
// Its text is part of the protocol: a replica's status reports the failure only as text.
var ErrUnsupportedLevel = errors.New("fsm: command is from a newer release")

// checkRequiredLevel returns ErrUnsupportedLevel if cmd requires a protocol level that this release
// does not support. Such commands are not proposed while the cluster has an older node, so this
// happens only if an older release is started after the level was raised.
func checkRequiredLevel(cmd *metapb.Command) error {
	if known := release.Levels().Max; release.Level(cmd.Needs) > known {
		return fmt.Errorf("%w: protocol level %d is required, but %s supports at most level %d; upgrade this node",
			ErrUnsupportedLevel, cmd.Needs, release.FullVersion(), known)
	}
	return nil
}

// ClusterLevel returns the active protocol level stored in a cluster record.
func ClusterLevel(c *metapb.Cluster) release.Level {
	return max(release.Level(c.GetLevel()), release.Base)
}

// setLevel raises the cluster's protocol level if every node supports the new level.
func (a *applier) setLevel(c *metapb.SetLevel) (*metapb.Result, error) {
	old, err := loadCluster(a.s)
	if err != nil {
		return nil, err
	}
	active := ClusterLevel(old)
	switch {
	case old == nil:
		return nil, reject(kind.NotFound, "the cluster has not been initialized yet")
	case release.Level(c.IfLevel) != active:
		return nil, reject(kind.Conflict, "the cluster's protocol level has changed to %d", active)
	case release.Level(c.Level) <= active:
		return nil, reject(kind.InvalidArgument, "the cluster is at protocol level %d, and the level can only be raised", active)
	}
	nodes, err := listNodes(a.s)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if MustSupportLevel(n) && !NodeLevels(n).Contains(release.Level(c.Level)) {
			return nil, reject(kind.Conflict, "node %s does not support protocol level %d", n.Name, c.Level)
		}
	}
	rec := proto.CloneOf(old)
	rec.Level = c.Level
	return a.putLayoutRecord([]byte{tableCluster}, rec)
}

// MustSupportLevel reports whether a node must support the cluster's protocol level. Removed nodes
// are exempt, because they never rejoin. Stopped front nodes are also exempt, because they get a
// new record at their next start.
func MustSupportLevel(n *metapb.Node) bool {
	return !n.Removed && (n.Storage || n.State != metapb.Node_GONE)
}

// NodeLevels returns the range of protocol levels that a node supports. It returns the zero Range
// for a node that runs release 0.1.0.
func NodeLevels(n *metapb.Node) release.Range {
	return release.Range{Min: release.Level(n.MinLevel), Max: release.Level(n.MaxLevel)}
}

// checkNodeVersion rejects a node that does not support the cluster's protocol level. It also sets
// rec.ReplacedMs to the time when the node's version last changed.
func (a *applier) checkNodeVersion(rec, old *metapb.Node, exists bool) error {
	c, err := loadCluster(a.s)
	if err != nil {
		return err
	}
	if levels := NodeLevels(rec); !levels.IsZero() && !levels.Contains(ClusterLevel(c)) {
		return reject(kind.InvalidArgument, "the cluster is at protocol level %d, but this node's version, %s, supports %s; start it with the same version as the other nodes",
			ClusterLevel(c), rec.Version, levels)
	}
	rec.ReplacedMs = old.ReplacedMs
	if exists && rec.Version != old.Version {
		rec.ReplacedMs = a.cmd.NowMs
	}
	return nil
}
