package server

import (
	"context"
	"time"

	"holdfast/api/admin"
	"holdfast/cluster"
	"holdfast/cluster/revive"
	"holdfast/identity/sigv4"
)

// enableRevival enables the admin endpoints that recover metadata groups after a loss of quorum.
// These endpoints must work even if no metadata is available. Until the engine starts, they
// therefore accept only the root credentials from this node's configuration.
func (s *server) enableRevival(c *core) error {
	groups := revive.Groups(c.storage.host)
	if s.network != nil {
		groups = s.network.router
	}
	s.reviver = revive.New(revive.Config{Cluster: c.storage.cluster, Groups: groups, View: s.directory.View, ResetStartTokens: func(ctx context.Context) error { return cluster.ResetStartTokens(ctx, c.meta) }, Logger: s.cfg.Logger})
	root := s.rootCredentials()
	early, err := admin.New(admin.Config{
		Credentials: func(_ context.Context, accessKey string) (sigv4.Credentials, bool, error) {
			return root, accessKey == root.AccessKey, nil
		},
		Region: s.cfg.Region, Revival: s.reviver, Logger: s.cfg.Logger,
	})
	if err != nil {
		return err
	}
	s.frontend.earlyAdmin.Store(early)
	return nil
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
