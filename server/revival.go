package server

import (
	"context"
	"time"

	"holdfast/api/admin"
	"holdfast/cluster"
	"holdfast/cluster/revive"
	"holdfast/identity/sigv4"
)

// offerRevival lets the operator decide about metadata groups that have lost most of their replicas, also before there is any metadata: then
// the root credentials of this node's configuration alone count.
func (s *server) offerRevival(c *core) error {
	groups := revive.Groups(c.storage.host)
	if s.network != nil {
		groups = s.network.router
	}
	s.reviver = revive.New(revive.Config{Cluster: c.storage.cluster, Groups: groups, View: s.directory.View, Forgive: func(ctx context.Context) error { return cluster.ForgiveStarts(ctx, c.meta) }, Logger: s.cfg.Logger})
	root := s.root()
	early, err := admin.New(admin.Config{
		Credentials: func(_ context.Context, accessKey string) (sigv4.Credentials, bool, error) {
			return root, accessKey == root.AccessKey, nil
		},
		Region: s.cfg.Region, Revival: s.reviver, Logger: s.cfg.Logger,
	})
	if err != nil {
		return err
	}
	s.front.revival.Store(early)
	return nil
}

// reviveHintDelay is how long a cluster node waits for a quorum before it mentions revive. Until
// then the other nodes are probably still opening their drives.
const reviveHintDelay = 10 * time.Minute

// withReviveHint adds a pointer to revive to the description of missing nodes or drives, unless a
// slow start can explain them. A standalone server has opened all its drives before it waits.
func withReviveHint(missing string, clustered bool, waited time.Duration) string {
	if missing == "" || clustered && waited < reviveHintDelay {
		return missing
	}
	return missing + ". Only if they are permanently lost, see `holdfast admin revive`"
}
