package server

import (
	"context"
	"slices"
	"time"

	"holdfast/cluster/operate"
	"holdfast/internal/release"
	"holdfast/node/drive"
)

const (
	// lostShardsPollInterval is how often all local drives, including reopened ones, are checked
	// for lost shards.
	lostPoll = 10 * time.Second
	// maxScrubBackoff is the maximum time between attempts to start a cluster-wide scrub.
	lostPause = time.Hour
)

// drivesWithLostShards returns the local drives that have lost an unknown set of shards. Only a
// scrub of all groups can identify those shards.
func (s *storage) lostShards() []*drive.Drive {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.drives), func(d *drive.Drive) bool { return !d.LostShards() })
}

// hasLostShards reports whether lost shards on a local drive reduce redundancy. It returns false
// during an upgrade, because older nodes cannot complete the required scrub and the upgrade must
// not be blocked.
func (s *server) lacksShards(st *storage) bool {
	return s.directory.View().Level >= release.Levels().Max && len(st.lostShards()) > 0
}

// findLostShards starts a cluster-wide scrub when a local drive has lost shards, and retries until
// every node has completed one.
func (s *server) findLostShards(ctx context.Context) {
	st := s.running().storage
	s.operator.UseLosses(func() bool { return s.lacksShards(st) })
	search := lossSearch{pause: lostPoll}
	tick := time.NewTicker(lostPoll)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		lost := st.lostShards()
		if len(lost) == 0 {
			continue
		}
		status := s.operator.Status(ctx)
		switch search.next(&status, time.Now()) {
		case searchBegins:
			if _, err := s.operator.StartScrub(ctx, false); err == nil {
				search.drives, search.before = lost, completed(&status)
				s.cfg.Logger.Info("started a cluster-wide scrub to find lost shards", "drive", lost[0].ID())
			}
		case searchEnds:
			for _, d := range search.drives {
				d.FoundShards()
			}
			search = lossSearch{pause: lostPoll}
		}
	}
}

// lossSearch tracks the progress of a search for lost shards.
type lossSearch struct {
	drives []*drive.Drive       // drives that had lost shards when the scrub was requested
	before map[string]time.Time // each node's last completed scrub at that time; nil before the first request
	again  time.Time            // earliest time for another scrub request
	pause  time.Duration
}

// searchStep is the next action of a lossSearch.
type searchStep int

const (
	searchWaits searchStep = iota
	searchBegins
	searchEnds
)

// nextStep returns the action to take. Each node scrubs only some of the groups, so the search ends
// only when every node has completed a scrub since the request.
func (l *lossSearch) next(st *operate.Status, now time.Time) searchStep {
	silent := slices.ContainsFunc(st.Nodes, func(n operate.NodeStatus) bool { return n.Drives > 0 && !n.Answered })
	// A resumed scrub does not count, because it may be an older scrub on a node that missed the
	// request.
	owes := func(n operate.NodeScrub) bool { return n.Resumed || !n.Last.After(l.before[n.Node]) }
	switch {
	case st.Scrub.Running: // it may have started before the shards were lost
		return searchWaits
	case l.before != nil && silent: // wait for unreachable nodes to scrub their groups
		return searchWaits
	case l.before != nil && !slices.ContainsFunc(st.Scrub.Nodes, owes):
		return searchEnds
	case now.Before(l.again):
		return searchWaits
	}
	l.again, l.pause = now.Add(l.pause), min(2*l.pause, lostPause)
	return searchBegins
}

// lastScrubTimes returns the time at which each node last completed a scrub, according to that
// node's clock.
func completed(st *operate.Status) map[string]time.Time {
	all := map[string]time.Time{}
	for _, n := range st.Scrub.Nodes {
		all[n.Node] = n.Last
	}
	return all
}
