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

// openNode is open for a node of a cluster: it finds the cluster, or forms it with the others, opens
// its own drives, and serves them to the others.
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

// waitLine is the time between log lines about what a start waits for, waitPause that between attempts.
const (
	waitLine  = 10 * time.Second
	firstLine = 3 * time.Second // the first attempt: an operator looks at the log at once
	waitPause = 200 * time.Millisecond
)

// joinNode is join for a node of a cluster: it waits for the system group as long as it takes, for the
// other nodes may be about to start.
func (s *server) joinNode(ctx context.Context) error {
	c, n := s.core, s.network
	return s.enroll(ctx, &cluster.Membership{
		Metadata: c.meta, Drives: c.storage.routes, Cluster: c.storage.cluster, Node: n.self, Directory: n.directory, Scheme: s.first, Now: time.Now, Logger: s.cfg.Logger,
	}, s.retryUntilReady, func(ctx context.Context) { n.suspect(ctx, c.storage.host) }, n.followLevel)
}

// retryUntilReady tries until it works or cannot, and says now and then what it waits for.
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

// missing describes what a starting node waits for, or returns "" if that is unknown.
func (s *server) missing() string {
	return withReviveHint(s.missingMembers(), s.network != nil, time.Since(s.began))
}

// missingMembers names the nodes of --join that do not answer a node which starts, or the drives that are missing if all do; "" if none are known.
// How many of the nodes have the metadata that is missing is not known yet.
func (s *server) missingMembers() string {
	f := s.front.former.Load()
	if f == nil { // there is one process
		return s.reviver.Missing()
	}
	switch silent := f.Silent(); len(silent) {
	case 0:
		return s.reviver.Missing()
	case 1:
		return "waiting for " + silent[0] + ": the cluster needs most of its nodes to start"
	default:
		return "waiting for 1 or more of " + strings.Join(silent, ", ") + ": the cluster needs most of its nodes to start"
	}
}

// forgetBucket is called when another node has deleted a bucket.
func (s *server) forgetBucket(name string) {
	if e := s.engine.Load(); e != nil {
		e.ForgetBucket(name)
	}
}

// reading returns those of the data IDs that requests of this process read.
func (s *server) reading(data []id.Data) []id.Data {
	if e := s.engine.Load(); e != nil {
		return e.Reading(data)
	}
	return nil
}
