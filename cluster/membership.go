package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/cluster/gossip"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/meta/fsm"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// Metadata is the interface through which this package accesses the system group.
type Metadata interface {
	Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error)
	Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error)
	Groups() uint32
}

// Membership updates the node and drive records in the system group to match the nodes and drives
// that are actually present.
type Membership struct {
	Metadata Metadata
	// Drives provides the local drives.
	Drives Drives
	// MetadataPaths lists the directories of the local metadata drives.
	MetadataPaths []string
	// EmptyPaths lists the directories that were empty at startup. Join does not warn about their drives.
	EmptyPaths []string
	Cluster    id.Cluster
	// Node is the local node. In single-process mode it is the zero value, and only the drives are
	// registered.
	Node gossip.Node
	// Directory is used to detect local drives that are also in use on another node. It is nil in
	// single-process mode.
	Directory *Directory
	// Scheme is the erasure scheme for a new cluster. It does not affect an existing cluster.
	Scheme erasure.Scheme
	Now    func() time.Time
	Logger *slog.Logger
}

// JoinResult describes the cluster and this node's drives after Join.
type JoinResult struct {
	Scheme erasure.Scheme
	// Version is the version of the layout that includes this node and its drives. It is 0 if the
	// layout was written by an older release that did not assign versions.
	Version uint64
	Lost    []id.Drive // permanently lost; metadata may still reference them
	Absent  []id.Drive // expected on this node, but neither present nor replaced
	// Removed lists the local drives that an operator removed from the cluster. They are not used.
	Removed []id.Drive
}

// maxJoinAttempts limits the number of attempts that Join makes if its updates conflict with
// concurrent ones.
const maxJoinAttempts = 5

// Join registers this node, along with any local drives that are new or were moved from another
// node. On the first start it also creates the cluster record. Join is idempotent.
//
// If a registered drive is missing and another drive now uses its path, Join marks the missing
// drive as lost. Any other missing drive keeps its state, because it may come back.
func (m Membership) Join(ctx context.Context) (JoinResult, error) {
	scheme, err := m.ensureClusterRecord(ctx)
	if err != nil {
		return JoinResult{}, err
	}
	for try := 1; ; try++ {
		st, err := m.join(ctx, scheme)
		if !kind.Is(err, kind.Conflict) || try == maxJoinAttempts {
			return st, err
		}
	}
}

func (m Membership) join(ctx context.Context, scheme erasure.Scheme) (JoinResult, error) {
	a, err := m.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{}}})
	if err != nil {
		return JoinResult{}, err
	}
	known, err := indexDrivesByID(a.GetLayout().GetDrives())
	if err != nil {
		return JoinResult{}, err
	}
	if err := m.checkStandalone(known); err != nil {
		return JoinResult{}, err
	}
	st := JoinResult{Scheme: scheme, Version: a.GetLayout().GetVersion()}
	if err := m.registerNode(ctx, &st, a.GetLayout().GetNodes()); err != nil {
		return JoinResult{}, err
	}
	usedPaths := map[string]bool{}
	present := map[id.Drive]bool{}
	for _, d := range m.Drives.All() {
		s := d.Status()
		if s.Path != "" {
			usedPaths[filepath.Clean(s.Path)] = true
		}
		present[s.ID] = true
		// Skip a new metadata drive until the cluster is upgraded, because an older node would
		// place shards on it. KeepRegistered registers the drive after the upgrade.
		if m.isMetadataDrive(s) && known[s.ID] == nil && fsm.ClusterLevel(a.GetLayout().GetCluster()) < release.MetadataDrives {
			continue
		}
		removed, err := m.registerDrive(ctx, &st, s, known[s.ID])
		if err != nil {
			return JoinResult{}, err
		}
		if removed {
			st.Removed = append(st.Removed, s.ID)
		}
	}
	return st, m.classifyMissingDrives(ctx, &st, known, present, usedPaths)
}

// checkStandalone returns an error if a standalone server was started on the drives of a cluster
// node. The server would mistake the drives of the other nodes for its own, and mark them as lost.
// Such a start is possible if this node alone has a quorum, which is the case after a server has
// been expanded to a cluster and before its scheme is raised.
func (m Membership) checkStandalone(known map[id.Drive]*metapb.Drive) error {
	if m.Node.ID != (id.Node{}) {
		return nil
	}
	present := map[string]bool{"": true} // nodes that have a drive here
	for _, d := range m.Drives.All() {
		present[string(known[d.Status().ID].GetNode())] = true
	}
	for _, d := range known {
		if !present[string(d.Node)] && d.State != metapb.Drive_GONE && d.State != metapb.Drive_RETIRED {
			return errors.New(`the drives belong to a cluster with other nodes; start "holdfast server" with --join`)
		}
	}
	return nil
}

// registerNode writes this node's record to the layout unless it is already up to date.
func (m Membership) registerNode(ctx context.Context, result *JoinResult, nodes []*metapb.Node) error {
	if m.Node.ID == (id.Node{}) {
		return nil
	}
	n := m.Node
	if err := m.removeStaleFrontNodes(ctx, result, nodes); err != nil {
		return err
	}
	want := &metapb.PutNode{IfAbsent: true, Node: &metapb.Node{Id: n.ID[:], Name: n.Name, Zone: n.Zone, PeerAddress: n.PeerAddress, S3Address: n.S3Address, Storage: n.Storage,
		Version: n.Version, MinLevel: uint32(n.Levels.Min), MaxLevel: uint32(n.Levels.Max)}}
	for _, old := range nodes {
		if string(old.Id) != string(n.ID[:]) {
			continue
		}
		want.IfAbsent, want.IfState = false, []metapb.Node_State{old.State}
		want.Node.State, want.Node.Removed, want.Node.SinceMs, want.Node.ReplacedMs = old.State, old.Removed, old.SinceMs, old.ReplacedMs
		switch {
		case old.Removed:
			m.Logger.Warn("this node was removed from the cluster and will not store new data", "node", n.ID)
		case old.State == metapb.Node_GONE:
			want.Node.State = metapb.Node_ACTIVE
		}
		if proto.Equal(want.Node, old) {
			return nil
		}
	}
	return m.apply(ctx, result, &metapb.Command{Op: &metapb.Command_PutNode{PutNode: want}})
}

// removeStaleFrontNodes deletes the node records left by earlier runs of this front node. A front
// node has no drive on which to store its ID, so it gets a new ID on every start. The old records
// are therefore identified by their address.
func (m Membership) removeStaleFrontNodes(ctx context.Context, result *JoinResult, nodes []*metapb.Node) error {
	for _, old := range nodes {
		if m.Node.Storage || old.Storage || old.Removed || old.PeerAddress != m.Node.PeerAddress || string(old.Id) == string(m.Node.ID[:]) {
			continue
		}
		if err := m.apply(ctx, result, RemoveFrontNodeCommand(old.Id)); err != nil {
			return err
		}
	}
	return nil
}

// RemoveFrontNodeCommand returns a command that deletes the record of a front node.
func RemoveFrontNodeCommand(nodeID []byte) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{Node: &metapb.Node{Id: nodeID}, Forget: true}}}
}

// Leave removes this node from the layout if it is a front node. This keeps other nodes from
// waiting for a front node that has shut down. On a storage node, Leave does nothing.
func (m Membership) Leave(ctx context.Context) error {
	if m.Node.Storage || m.Node.ID == (id.Node{}) {
		return nil
	}
	return m.apply(ctx, &JoinResult{}, RemoveFrontNodeCommand(m.Node.ID[:]))
}

// registerDrive writes a local drive's record to the layout unless it is already up to date. It
// reports whether an operator has removed the drive.
func (m Membership) registerDrive(ctx context.Context, result *JoinResult, status node.Status, record *metapb.Drive) (removed bool, err error) {
	want := &metapb.PutDrive{IfAbsent: true, Drive: &metapb.Drive{Id: status.ID[:], Path: status.Path, Zone: m.Node.Zone, CapacityBytes: uint64(max(status.TotalBytes, 0))}}
	want.Drive.Metadata = m.isMetadataDrive(status)
	if m.Node.ID != (id.Node{}) {
		want.Drive.Node = m.Node.ID[:]
	}
	if m.Directory != nil {
		if other, ok := m.Directory.remoteOwner(status.ID); ok {
			return false, fmt.Errorf("cluster: drive %s (%s) is in use by node %s; check whether its directory was copied", status.ID, status.Path, other)
		}
	}
	if record != nil {
		want.IfAbsent, want.IfState = false, []metapb.Drive_State{record.State}
		want.Drive.State, want.Drive.Removed, want.Drive.SinceMs = record.State, record.Removed, record.SinceMs
		if want.Drive.Metadata != record.Metadata && !record.Removed {
			return false, roleChangeError(status.Path, record.Metadata)
		}
		want.Drive.Metadata = record.Metadata
		switch {
		case record.Removed:
			removed = true
			m.Logger.Warn("ignoring a drive that was removed from the cluster", "drive", status.ID, "path", status.Path)
		case record.State == metapb.Drive_GONE || record.State == metapb.Drive_RETIRED:
			m.Logger.Info("a drive that was declared lost is back online", "drive", status.ID, "path", status.Path)
			want.Drive.State = metapb.Drive_ACTIVE
		case len(record.Node) > 0 && string(record.Node) != string(want.Drive.Node):
			m.Logger.Info("a drive was moved to this node from another node", "drive", status.ID, "path", status.Path, "from", fmt.Sprintf("%x", record.Node))
		}
		if status.TotalBytes == 0 || status.Out { // capacity is unknown
			want.Drive.CapacityBytes = record.CapacityBytes
		}
		if proto.Equal(want.Drive, record) {
			return removed, nil
		}
	}
	return removed, m.apply(ctx, result, &metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: want}})
}

func (m Membership) isMetadataDrive(status node.Status) bool {
	return slices.ContainsFunc(m.MetadataPaths, func(path string) bool { return filepath.Clean(path) == filepath.Clean(status.Path) })
}

// roleChangeError returns the error for a data drive that was specified with --metadata, or a
// metadata drive that was specified with --data.
func roleChangeError(path string, isMetadata bool) error {
	role := "data"
	if isMetadata {
		role = "metadata"
	}
	return kind.New(kind.InvalidArgument, "cannot change the role of %s, which is a %s drive; specify it with --%[2]s", path, role)
}

// classifyMissingDrives finds the drives that are in the layout but not present locally, and adds
// each to result.Absent or result.Lost. If a drive was replaced, it is also marked as lost in the
// layout.
func (m Membership) classifyMissingDrives(ctx context.Context, result *JoinResult, known map[id.Drive]*metapb.Drive, present map[id.Drive]bool, usedPaths map[string]bool) error {
	for drive, old := range known {
		if present[drive] || old.State == metapb.Drive_RETIRED {
			continue
		}
		if old.State != metapb.Drive_GONE {
			if m.Node.ID != (id.Node{}) && string(old.Node) != string(m.Node.ID[:]) {
				continue // belongs to another node
			}
			if !usedPaths[filepath.Clean(old.Path)] {
				if !slices.Contains(m.EmptyPaths, old.Path) {
					m.Logger.Warn("a drive is missing; mount the original disk or an empty replacement, then restart the server", "drive", drive, "path", old.Path)
				}
				result.Absent = append(result.Absent, drive)
				continue
			}
			m.Logger.Warn("a drive was replaced; rebuilding its data", "drive", drive, "path", old.Path)
			if err := m.setDriveState(ctx, result, drive, metapb.Drive_GONE, old.State); err != nil {
				return err
			}
		}
		result.Lost = append(result.Lost, drive)
	}
	return nil
}

func (m Membership) setDriveState(ctx context.Context, result *JoinResult, drive id.Drive, newState, oldState metapb.Drive_State) error {
	if err := CheckDriveTransition(oldState, newState); err != nil {
		return err
	}
	return m.apply(ctx, result, &metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{
		Drive: &metapb.Drive{Id: drive[:], State: newState}, StateOnly: true, IfState: []metapb.Drive_State{oldState}}}})
}

// apply executes cmd in the system group and records the new layout version in result.Version.
func (m Membership) apply(ctx context.Context, result *JoinResult, cmd *metapb.Command) error {
	cmd.NowMs = m.Now().UnixMilli()
	done, err := m.Metadata.Apply(ctx, meta.SystemGroup, cmd)
	result.Version = max(result.Version, done.GetLayoutVersion())
	if err == nil && m.Directory != nil {
		m.Directory.NotifyLayoutChanged()
	}
	return err
}

// KeepRegistered re-registers any local drive that was marked as lost while this node was
// unreachable. This lets a node recover from a hang or a network partition without a restart.
// It also registers new metadata drives once the cluster's protocol level allows them.
// KeepRegistered runs until ctx is done.
func (m Membership) KeepRegistered(ctx context.Context) {
	for {
		changed := m.Directory.Changed()
		if m.hasDriveMarkedLost() || m.hasPendingMetadataDrive() {
			if _, err := m.Join(ctx); err != nil && ctx.Err() == nil {
				m.Logger.Warn("cannot register this node's drives with the cluster; will retry", "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-time.After(registerRetryInterval):
		}
	}
}

// registerRetryInterval is the delay before KeepRegistered retries a failed registration.
const registerRetryInterval = 5 * time.Second

func (m Membership) hasDriveMarkedLost() bool {
	v := m.Directory.View()
	for i := range v.Drives {
		d := &v.Drives[i]
		if d.Local && d.Alive && !d.Removed && (d.State == metapb.Drive_GONE || d.State == metapb.Drive_RETIRED) {
			return true
		}
	}
	return false
}

// hasPendingMetadataDrive reports whether a local metadata drive can be registered but is not in
// the layout yet.
func (m Membership) hasPendingMetadataDrive() bool {
	v := m.Directory.View()
	return len(m.MetadataPaths) > 0 && v.Level >= release.MetadataDrives && slices.ContainsFunc(m.Drives.All(), func(d node.Drive) bool {
		s := d.Status()
		return m.isMetadataDrive(s) && !slices.ContainsFunc(v.Drives, func(known DriveView) bool { return known.ID == s.ID })
	})
}

// ensureClusterRecord returns the erasure scheme from the cluster record, creating the record on
// the first start.
func (m Membership) ensureClusterRecord(ctx context.Context) (erasure.Scheme, error) {
	a, err := m.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetCluster{GetCluster: &metapb.GetCluster{}}})
	if err != nil && !kind.Is(err, kind.NotFound) { // the record does not exist before the first start
		return erasure.Scheme{}, err
	}
	if c := a.GetCluster(); c != nil {
		if string(c.Id) != string(m.Cluster[:]) {
			return erasure.Scheme{}, kind.New(kind.Corrupt, "cluster ID mismatch: the drives belong to %s, but their metadata belongs to %x", m.Cluster, c.Id)
		}
		// In a cluster, the level is checked when the node registers.
		if level, known := release.Level(c.Level), release.Levels().Max; m.Node.ID == (id.Node{}) && level > known {
			return erasure.Scheme{}, fmt.Errorf("the drives use protocol level %d, but release %s supports at most level %d; use a newer release", level, release.Version, known)
		}
		s := erasure.Scheme{K: int(c.K), M: int(c.M)}
		return s, s.Validate()
	}
	if m.Scheme == (erasure.Scheme{}) { // only the founding nodes know the scheme
		return erasure.Scheme{}, kind.New(kind.Unavailable, "the cluster has not finished initializing")
	}
	return m.Scheme, m.apply(ctx, &JoinResult{}, &metapb.Command{Op: &metapb.Command_InitCluster{
		InitCluster: &metapb.InitCluster{Cluster: &metapb.Cluster{Id: m.Cluster[:], Groups: m.Metadata.Groups(),
			K: uint32(m.Scheme.K), M: uint32(m.Scheme.M), CreatedMs: m.Now().UnixMilli(), MaxVoters: maxVoters}}}})
}

// maxVoters is View.MaxVoters in a new cluster. Each voter takes as much SSD space and memory as the
// group's whole metadata.
const maxVoters = 5

func indexDrivesByID(drives []*metapb.Drive) (map[id.Drive]*metapb.Drive, error) {
	known := make(map[id.Drive]*metapb.Drive, len(drives))
	for _, d := range drives {
		name, err := id.FromBytes[id.Drive](d.Id)
		if err != nil {
			return nil, fmt.Errorf("cluster: invalid drive record: %w", err)
		}
		known[name] = d
	}
	return known, nil
}
