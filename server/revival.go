package server

import (
	"context"
	"time"

	"holdfast/api/admin"
	"holdfast/cluster/revive"
	"holdfast/identity/sigv4"
	"holdfast/meta/store"
	"holdfast/node/drive"
)

// enableRevival enables the admin endpoints that recover metadata groups after a loss of quorum.
// These endpoints must work even if no metadata is available. Until the engine starts, they
// therefore accept only the root credentials from this node's configuration.
func (s *server) enableRevival(c *core) error {
	groups, sources := revive.Groups(c.storage.host), revive.Sources(c.storage.host)
	if s.network != nil {
		groups, sources = s.network.router, s.network.router
	}
	s.reviver = revive.New(revive.Config{
		Cluster: c.storage.cluster, Groups: groups, Sources: sources, View: s.directory.View, Logger: s.cfg.Logger,
	})
	s.onShutdown(stageRevival, s.reviver.Close)
	root := s.rootCredentials()
	early, err := admin.New(admin.Config{
		Credentials: func(_ context.Context, accessKey string) (sigv4.Credentials, bool, error) {
			return root, accessKey == root.AccessKey, nil
		},
		Region: s.cfg.Region, AnyRegion: s.cfg.AnyRegion, Revival: s.reviver, Logger: s.cfg.Logger,
	})
	if err != nil {
		return err
	}
	s.frontend.earlyAdmin.Store(early)
	return nil
}

// driveArchive returns the backups and the set-aside databases of a drive.
func driveArchive(d *drive.Drive) store.Archive {
	return store.Archive{Dir: d.Status().Path, Cluster: d.Cluster()}
}

// reviveHintDelay is how long a cluster node waits for a quorum before it suggests the revive
// command. During this time, the other nodes are probably still opening their drives.
const reviveHintDelay = 10 * time.Minute

// withReviveHint appends a hint about the revive command to a message that lists missing nodes or
// drives. A cluster node gets the hint only after it has waited for reviveHintDelay, because the
// other nodes may just be slow to start. A standalone server gets it immediately, because it has
// already opened all its drives.
func withReviveHint(message string, clustered bool, waited time.Duration) string {
	if message == "" || clustered && waited < reviveHintDelay {
		return message
	}
	return message + ". Only if they are permanently lost, see `holdfast admin revive`"
}
