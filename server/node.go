package server

import (
	"context"
	"errors"
	"strings"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/notice"
	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	nodeclient "holdfast/node/client"
	"holdfast/node/drive"
	"holdfast/object"
)

// openNode implements open for a cluster node. It finds or forms the cluster, opens the local
// drives, and serves them to peers.
func (s *server) openNode(ctx context.Context) error {
	entry, err := s.enter(ctx)
	if err != nil {
		return err
	}
	n := s.network
	routes := nodeclient.NewDrives()
	if err := n.meet(ctx, entry.cluster, routes, entry.former.Seeds, s.abort); err != nil {
		return err
	}
	s.directory = n.directory
	entry.transport, entry.full, entry.leaves = n.transport, n.full, func(d id.Drive) bool { return leaves(n.directory, d) }
	st, err := openStorage(ctx, &s.cfg, &entry.agreed)
	if err != nil {
		return err
	}
	for _, d := range st.drives {
		n.directory.AddLocal(d)
	}
	st.startReopening(func(d *drive.Drive) {
		st.routes.Add(d)
		n.directory.AddLocal(d)
	}, n.fleet)
	if n.notices, err = notice.New(notice.Config{
		Dialer: n.pool, View: n.directory.View, Forget: s.forgetBucket, Changed: s.forgetData, Doubted: s.doubtData, Reading: s.reading, Believed: object.BucketCacheAge,
	}); err != nil {
		return errors.Join(err, st.close())
	}
	if err := n.serve(st.routes, st.host, entry.former.Register, n.notices.Register, n.operators.Register); err != nil {
		return errors.Join(err, st.close())
	}
	s.first = entry.scheme
	s.settle = func() error { return entry.former.Settle(entry.cluster) }
	if err := s.begin(&core{storage: st, drives: routes, placer: cluster.Placer{Directory: n.directory}}, n.router); err != nil {
		return err
	}
	n.watch(s.core.meta)
	return nil
}

// waitLogInterval is the time between log messages about what startup is waiting for.
// startupRetryInterval is the time between attempts.
const (
	waitLine  = 10 * time.Second
	firstLine = 3 * time.Second // short, because operators check the log right after starting
	waitPause = 200 * time.Millisecond
)

// joinNode implements join for a cluster node. It waits indefinitely for the system group, because
// the other nodes may still be starting.
func (s *server) joinNode(ctx context.Context) error {
	c, n := s.core, s.network
	return s.enroll(ctx, &cluster.Membership{
		Metadata: c.meta, Drives: c.storage.routes, Cluster: c.storage.cluster, Node: n.self, Directory: n.directory, Scheme: s.first, Now: time.Now, Logger: s.cfg.Logger,
	}, s.retryUntilReady, func(ctx context.Context) { n.suspect(ctx, c.storage.host) }, n.followLevel)
}

// retryUntilReady calls try until it succeeds or fails with a permanent error. It periodically logs
// what it is waiting for.
func (s *server) retryUntilReady(ctx context.Context, what string, try func(context.Context) error) error {
	told, patience := time.Now().Add(firstLine-waitLine), firstLine
	for {
		attempt, cancel := context.WithTimeout(ctx, patience)
		err := try(attempt)
		cancel()
		patience = waitLine
		switch {
		case err == nil || ctx.Err() != nil:
			return err
		case !kind.Is(err, kind.Unavailable) && !kind.Is(err, kind.Timeout) && !errors.Is(err, context.DeadlineExceeded):
			return err
		}
		if time.Since(told) >= waitLine {
			told = time.Now()
			if missing := s.missing(); missing != "" {
				s.cfg.Logger.Warn(missing, "error", err)
			} else {
				s.cfg.Logger.Warn("waiting for "+what, "nodes", s.network.summary(), "error", err)
			}
		}
		if err := beat.Pause(ctx, waitPause); err != nil {
			return err
		}
	}
}

// describeWait describes what a starting node is waiting for, or returns "" if that is unknown.
func (s *server) missing() string {
	return withReviveHint(s.missingMembers(), s.network != nil, time.Since(s.began))
}

// describeMissingMembers describes the --join nodes that are not responding or, if all of them
// respond, the missing drives. It returns "" if nothing is known to be missing. At this stage the
// node cannot know how many of them are needed for a quorum.
func (s *server) missingMembers() string {
	f := s.front.former.Load()
	if f == nil { // standalone server
		return s.reviver.Missing()
	}
	switch silent := f.Silent(); len(silent) {
	case 0:
		return s.reviver.Missing()
	case 1:
		return "waiting for " + silent[0] + ": the cluster needs a majority of its nodes to start"
	default:
		return "waiting for 1 or more of " + strings.Join(silent, ", ") + ": the cluster needs a majority of its nodes to start"
	}
}

// invalidateBucket evicts a bucket from the cache. It is called when another node deletes the
// bucket.
func (s *server) forgetBucket(name string) {
	if e := s.engine.Load(); e != nil {
		e.ForgetBucket(name)
	}
}

// dataBeingRead returns the IDs in data that requests on this node are currently reading.
func (s *server) reading(data []id.Data) []id.Data {
	if e := s.engine.Load(); e != nil {
		return e.Reading(data)
	}
	return nil
}
