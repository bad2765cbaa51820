package server

import (
	"context"
	"errors"
	"strings"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/broadcast"
	"holdfast/exchange/miniodisk/remote"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/roster"
	"holdfast/internal/wait"
	nodeclient "holdfast/node/client"
	"holdfast/node/drive"
	"holdfast/object"
)

// openNode implements server.open for a cluster node. It finds or forms the cluster, opens the
// local drives, and makes them available to peers.
func (s *server) openNode(ctx context.Context) error {
	entry, err := s.discoverCluster(ctx)
	if err != nil {
		return err
	}
	n := s.network
	routes := nodeclient.NewDrives()
	if err := n.startGossip(ctx, entry.cluster, routes, entry.former.Seeds, s.abort); err != nil {
		return err
	}
	s.directory = n.directory
	entry.transport, entry.isFull, entry.isLeaving = n.transport, n.isDriveFull, func(d id.Drive) bool { return isDriveLeaving(n.directory, d) }
	entry.view = n.directory.View
	st, err := openStorage(ctx, &s.cfg, &entry.clusterSetup)
	if err != nil {
		return err
	}
	for _, d := range st.drives {
		n.directory.AddLocal(d)
	}
	if n.broadcaster, err = broadcast.New(broadcast.Config{
		Dialer: n.pool, View: n.directory.View, InvalidateBucket: s.invalidateBucket, InvalidateData: s.onDataRebuilt, MarkSuspect: s.markDataSuspect, ActiveReads: s.filterInUse, BucketCacheTTL: object.BucketCacheAge,
	}); err != nil {
		return errors.Join(err, st.close())
	}
	if err := n.serve(st.routes, st.host, entry.former.Register, n.broadcaster.Register, n.operators.Register, n.repairs.Register, n.backups.Register, s.diagnostics.Register,
		remote.Service(s.takeover.drives).Register); err != nil {
		return errors.Join(err, st.close())
	}
	st.startReopener(func(d *drive.Drive) {
		st.routes.Add(d)
		n.directory.AddLocal(d)
	}, n.driveStatuses, n.router.Status)
	s.initialScheme, s.founders = entry.scheme, entry.founders
	s.discardFormationPlan = func() error { return entry.former.MarkJoined(entry.cluster) }
	if err := s.initCore(&core{storage: st, drives: routes, placer: cluster.Placer{Directory: n.directory}}, n.router); err != nil {
		return err
	}
	n.startLayoutWatch(s.core.meta)
	return nil
}

// While startup is blocked, the node logs the reason every waitLogInterval and retries every
// startupRetryInterval.
const (
	waitLogInterval      = 10 * time.Second
	firstWaitLogDelay    = 3 * time.Second // short, because operators check the log right after starting
	startupRetryInterval = 200 * time.Millisecond
)

// joinNode implements server.join for a cluster node. It waits indefinitely for the system group,
// because the other nodes may still be starting.
func (s *server) joinNode(ctx context.Context) error {
	c, n := s.core, s.network
	return s.registerAndStart(ctx, &cluster.Membership{
		Metadata: c.meta, Drives: c.storage.routes, MetadataPaths: s.cfg.Metadata, Cluster: c.storage.cluster, Node: n.self, Directory: n.directory, Scheme: s.initialScheme, Now: time.Now, Logger: s.cfg.Logger,
	}, s.retryUntilReady, func(ctx context.Context) { n.reportUnreachableDrives(ctx, c.storage.host) }, n.trackFeatureLevel,
		func(context.Context) { n.admission.roster.SetReady() })
}

// retryUntilReady calls op until it succeeds or fails with a permanent error. While it retries, it
// periodically logs what it is waiting for.
func (s *server) retryUntilReady(ctx context.Context, waitingFor string, op func(context.Context) error) error {
	lastLogged, timeout := time.Now().Add(firstWaitLogDelay-waitLogInterval), firstWaitLogDelay
	for {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err := op(attempt)
		cancel()
		timeout = waitLogInterval
		switch {
		case err == nil || ctx.Err() != nil:
			return err
		case !kind.Is(err, kind.Unavailable) && !kind.Is(err, kind.Timeout) && !errors.Is(err, context.DeadlineExceeded):
			return err
		}
		if time.Since(lastLogged) >= waitLogInterval {
			lastLogged = time.Now()
			if missing := s.describeWait(); missing != "" {
				s.cfg.Logger.Warn(missing, "error", err)
			} else {
				s.cfg.Logger.Warn("waiting for "+waitingFor, "nodes", s.network.nodeSummary(), "error", err)
			}
		}
		if err := wait.Sleep(ctx, startupRetryInterval); err != nil {
			return err
		}
	}
}

// describeWait describes what a starting node is waiting for, or returns "" if that is unknown.
func (s *server) describeWait() string {
	if n := s.network; n != nil {
		if err := n.admission.roster.Withdrawn(); err != nil {
			return err.Error() + ". " + roster.Remedy
		}
	}
	return withReviveHint(s.describeMissingMembers(), s.network != nil, time.Since(s.startTime))
}

// describeMissingMembers describes the nodes listed in --join that are not responding. If all nodes
// respond, it describes the missing drives instead. If nothing is missing, it returns "". The
// description omits the number of nodes needed for a quorum, because that is not yet known during
// startup.
func (s *server) describeMissingMembers() string {
	f := s.frontend.former.Load()
	if f == nil { // standalone server
		return s.reviver.MissingDrivesSummary()
	}
	switch silent := f.UnreachableAddresses(); len(silent) {
	case 0:
		return s.reviver.MissingDrivesSummary()
	case 1:
		return "waiting for " + silent[0] + ": the cluster needs a majority of its nodes to start"
	default:
		return "waiting for 1 or more of " + strings.Join(silent, ", ") + ": the cluster needs a majority of its nodes to start"
	}
}

// invalidateBucket evicts a bucket from the cache. It is called when another node deletes the
// bucket.
func (s *server) invalidateBucket(name string) {
	if e := s.engine.Load(); e != nil {
		e.InvalidateBucket(name)
	}
}

// filterInUse returns the subset of dataIDs that requests on this node are currently reading.
func (s *server) filterInUse(dataIDs []id.Data) []id.Data {
	if e := s.engine.Load(); e != nil {
		return e.FilterInUse(dataIDs)
	}
	return nil
}
