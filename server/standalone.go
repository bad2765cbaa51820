package server

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/gossip"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/node/drive"
	"holdfast/proto/metapb"
)

// A standalone server is a single-node cluster without a peer network. It uses the same layout,
// repair and rebalancing as a cluster. Its drives are registered without a node.

// standaloneNodeID returns the node ID of a standalone server, which equals its cluster ID.
func standaloneNodeID(c id.Cluster) id.Node { return id.Node(c) }

// openStandalone creates the cluster directory and the core for a standalone server. The drives
// must already be open.
func (s *server) openStandalone(st *storage) (err error) {
	name, _ := os.Hostname() // on error, the node is displayed by its ID
	s.directory, err = cluster.NewDirectory(cluster.DirectoryConfig{
		Self: gossip.Node{
			ID: standaloneNodeID(st.cluster), Name: cmp.Or(s.cfg.Network.Name, name), S3Address: s.address, Storage: true, Cluster: st.cluster, Version: s.cfg.Version, Levels: release.Levels(),
		},
		Routes: st.routes, Logger: s.cfg.Logger,
	}, st.routes.All()...)
	if err != nil {
		return errors.Join(err, st.close())
	}
	st.directory.Store(s.directory)
	st.startReopener(func(d *drive.Drive) {
		st.routes.Add(d)
		s.directory.AddLocal(d)
	}, st.localDriveStatuses, st.host.Status)
	if err := s.initCore(&core{storage: st, drives: st.routes, placer: cluster.Placer{Directory: s.directory}}, st.host); err != nil {
		return err
	}
	s.onShutdown(stageLayoutWatch, startBackground(func(ctx context.Context) { s.directory.Run(ctx, s.core.meta) }, s.cfg.keys.Run))
	return nil
}

// joinStandalone implements server.join for a standalone server. It does not retry, because all
// replicas are local and the system group already has a leader.
func (s *server) joinStandalone(ctx context.Context, scheme erasure.Scheme) error {
	once := func(ctx context.Context, _ string, try func(context.Context) error) error { return try(ctx) }
	return s.registerAndStart(ctx, &cluster.Membership{
		Metadata: s.core.meta, Drives: s.core.drives, MetadataPaths: s.cfg.Metadata, Cluster: s.core.storage.cluster, Directory: s.directory, Scheme: scheme, Now: time.Now, Logger: s.cfg.Logger,
	}, once)
}

// isDriveLeaving reports whether the drive or its node is being drained or removed. It returns
// false if directory is nil.
func isDriveLeaving(directory *cluster.Directory, driveID id.Drive) bool {
	if directory == nil {
		return false
	}
	v := directory.View()
	i := slices.IndexFunc(v.Drives, func(o cluster.DriveView) bool { return o.ID == driveID })
	if i < 0 {
		return false
	}
	if v.Drives[i].State != metapb.Drive_ACTIVE {
		return true
	}
	at := slices.IndexFunc(v.Nodes, func(o cluster.NodeView) bool { return o.ID == v.Drives[i].Node })
	return at >= 0 && v.Nodes[at].State != metapb.Node_ACTIVE
}
