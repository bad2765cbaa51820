package server

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/internal/telemetry"
	"holdfast/meta"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// statusTimeout is how long a metrics scrape waits for the replicas.
const statusTimeout = 2 * time.Second

const (
	// readyTimeout is how long /-/ready waits for the groups. Most health probes time out after one
	// second.
	readyTimeout = 800 * time.Millisecond
	// readyRetryTimeout is how much longer it waits if most groups are silent although most drives
	// are reachable. An election or a burst of load would otherwise take all nodes out of service.
	readyRetryTimeout = 1700 * time.Millisecond
	// reconnectPeriod exceeds the time between polls of an unreachable node.
	reconnectPeriod = 13 * time.Second
	// startupGracePeriod is the period after startup during which any cluster-wide problem causes
	// the node to report that it is not ready. A rolling restart therefore waits for the cluster to
	// recover before it restarts the next node.
	startupGracePeriod = 2 * time.Minute
)

// checkReadiness returns two lists: the reasons why this node is not ready, and the problems that
// affect the whole cluster. After startup, the node remains ready despite cluster-wide problems
// unless most reads fail. Sending clients to another node would not help, because every node has
// the same problems. That does not hold if the node's own links are broken.
func (s *server) checkReadiness(r *http.Request) (reasons, degraded []string) {
	c := s.currentCore()
	if peers := s.peers.Load(); peers != nil {
		// Report incompatible peers as a readiness failure only if this node has never seen the
		// cluster healthy. Otherwise assume that the peers are at fault.
		if h := s.frontend.apis.Load(); h == nil || !h.seenHealthy.Load() {
			reasons = peers.IncompatiblePeers()
		}
	}
	if c == nil {
		if f := s.frontend.former.Load(); f != nil {
			if waiting := f.WaitReason(); waiting != "" {
				return append(reasons, waiting), nil
			}
		}
		return append(reasons, "opening the drives"), nil
	}
	if len(reasons) > 0 {
		return reasons, nil
	}
	leaderless, err := s.countLeaderless(r.Context(), c)
	groups := int(c.meta.Groups()) + 1
	if leaderless > 0 {
		degraded = append(degraded, fmt.Sprintf("%d of %d metadata groups are not responding: %v", leaderless, groups, err))
	}
	h := s.frontend.apis.Load()
	if h == nil {
		if missing := s.describeWait(); missing != "" {
			return append([]string{missing}, degraded...), nil
		}
		return append(degraded, "waiting for the metadata"), nil
	}
	if reasons := s.frontend.gate.reasons(); reasons != nil {
		return reasons, degraded
	}
	view := s.directory.View()
	scheme := view.Scheme
	if n, want := s.countWritableDrives(c), view.LargeWriteScheme(view.Candidates()).WriteQuorum(); n < want {
		degraded = append(degraded, fmt.Sprintf("too few drives for writes: %d are writable, but scheme %s needs %d", n, scheme, want))
	}
	readable := s.countReadableDrives(c)
	if readable < scheme.K {
		degraded = append(degraded, fmt.Sprintf("too few drives for reads: %d are readable, but scheme %s needs %d", readable, scheme, scheme.K))
	}
	now, readsFailing := time.Now(), 2*leaderless > groups || readable < scheme.K
	switch {
	case s.network != nil && h.isReconnecting(readsFailing, view, now):
		return append(degraded, "reconnecting to the other nodes"), nil
	case view.ShutOut:
		return append(degraded, "no other node can connect to this node; check that the firewalls allow its peer port"), nil
	case view.MissedNodes > 0 && len(degraded) > 0:
		return append(degraded, "this node cannot reach nodes that other nodes can; check the network"), nil
	}
	if h.isUnready(degraded, readsFailing, now) {
		return degraded, nil
	}
	return nil, degraded
}

// isUnready reports whether this node should fail its readiness check because of cluster-wide
// problems. It returns true if most reads fail, or if the node started recently and has not yet
// seen a healthy cluster.
func (h *handlers) isUnready(problems []string, readsFailing bool, now time.Time) bool {
	if len(problems) == 0 {
		h.seenHealthy.Store(true)
	}
	return readsFailing || !h.seenHealthy.Load() && now.Sub(h.since) < startupGracePeriod
}

// isReconnecting reports whether this node was recently cut off from most storage nodes and still
// considers some of them unreachable. Metadata queries can succeed before the polls do, while shard
// reads and writes still fail. It records the time of each check during the outage.
func (h *handlers) isReconnecting(readsFailing bool, view *cluster.View, now time.Time) bool {
	total, unreachable := 0, 0
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Storage && n.State != metapb.Node_GONE {
			if total++; !n.Alive {
				unreachable++
			}
		}
	}
	if unreachable == 0 {
		h.cutOffAt.Store(nil)
	} else if readsFailing && 2*unreachable > total {
		h.cutOffAt.Store(&now)
	}
	at := h.cutOffAt.Load()
	return !readsFailing && at != nil && now.Sub(*at) < reconnectPeriod
}

// countLeaderless returns the number of groups that do not respond. It also returns the error from
// one of those groups.
func (s *server) countLeaderless(ctx context.Context, c *core) (n int, err error) {
	if s.network != nil {
		return s.network.countLeaderless(ctx)
	}
	for group := range c.storage.host.Groups() + 1 {
		if !c.storage.host.IsLeader(group) {
			n, err = n+1, fmt.Errorf("metadata group %d has no leader", group)
		}
	}
	return n, err
}

func (s *server) isEngineRunning() bool { return s.frontend.apis.Load() != nil }

// countReadableDrives returns the number of drives that can serve reads.
func (s *server) countReadableDrives(c *core) (n int) {
	for _, st := range s.dataDriveStatuses(c) {
		if !st.Out {
			n++
		}
	}
	return n
}

func (s *server) countWritableDrives(c *core) (n int) {
	for _, st := range s.dataDriveStatuses(c) {
		if !st.Out && !st.ReadOnly {
			n++
		}
	}
	return n
}

// driveStats returns metrics for the local drives only, so that a sum over all nodes counts each
// drive once.
func (s *server) driveStats() []telemetry.Drive {
	c := s.currentCore()
	if c == nil {
		return nil
	}
	var all []telemetry.Drive
	for _, d := range c.storage.routes.All() {
		all = append(all, toDriveStats(d.Status()))
	}
	all = append(all, unopenedDriveStats(s.cfg.driveDirs(), all)...)
	for i := range all {
		all[i].Metadata = s.cfg.isMetadataDir(all[i].Path)
	}
	return all
}

// unopenedDriveStats returns metrics for the data directories that have no open drive, for example
// because the disk was missing at startup. Each one is reported as an offline drive and identified
// only by its path. This keeps alerts firing even after the drive's data has been rebuilt
// elsewhere.
func unopenedDriveStats(dirs []string, openDrives []telemetry.Drive) (offline []telemetry.Drive) {
	for _, path := range dirs {
		if !slices.ContainsFunc(openDrives, func(d telemetry.Drive) bool { return filepath.Clean(d.Path) == filepath.Clean(path) }) {
			offline = append(offline, telemetry.Drive{Path: path, Out: true})
		}
	}
	return offline
}

func toDriveStats(st node.Status) telemetry.Drive {
	return telemetry.Drive{
		ID: st.ID.String(), Path: st.Path, Out: st.Out, ReadOnly: st.ReadOnly,
		TotalBytes: st.TotalBytes, FreeBytes: st.FreeBytes, ReclaimableBytes: st.ReclaimableBytes, Shards: st.Shards, ReadErrors: st.ReadErrors,
	}
}

func (s *server) groupStatuses() []raftgroup.GroupStatus {
	c := s.currentCore()
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	return c.storage.host.Status(ctx).Groups
}

func (s *server) groupStats() []telemetry.Group {
	var all []telemetry.Group
	for _, g := range s.groupStatuses() {
		all = append(all, toGroupStats(&g))
	}
	return all
}

// toGroupStats converts a group's status to metrics. Even a follower reports whether the group has
// a leader, because the monitoring system may be unable to reach the leader's node.
func toGroupStats(g *raftgroup.GroupStatus) telemetry.Group {
	f := telemetry.Group{Number: g.Group, Leader: !g.Leader.IsZero(), Term: history.TermNumber(g.Term)}
	for _, r := range g.Replicas {
		f.Applied, f.Term, f.Leader = max(f.Applied, r.Applied), max(f.Term, history.TermNumber(r.Term)), f.Leader || r.Leader != 0
	}
	for _, m := range g.Members {
		f.StandbyLag = max(f.StandbyLag, m.Lag)
	}
	return f
}

func (s *server) repairStats() telemetry.Repair {
	c := s.currentCore()
	if c == nil || !s.isEngineRunning() {
		return telemetry.Repair{}
	}
	st := c.repair.Stats()
	unverified, _ := s.unverifiedDrives()
	intact := st.Undecided+st.Objects.Damaged+st.Lost == 0 && len(c.storage.corruptDrives()) == 0 && len(unverified) == 0
	return telemetry.Repair{
		FullRedundancy: intact && c.repair.Idle() && !s.hasLostShards(c.storage) && allDrivesUp(s.directory.View().Drives) && s.allGroupsRedundant(c),
		Queued:         st.Queued, RebuiltShards: st.Rebuilt, FailedRebuilds: st.Failed,
		ScrubbedShards: st.Verified, DamagedShards: st.Damaged, Scrubs: st.Scrubs, LastScrub: st.LastScrub, ScrubInterval: st.ScrubInterval, GarbageData: st.Garbage,
		ReclaimedData: st.Reclaimed, OrphanShards: st.Orphans, WrongShards: st.Inconsistent, LostData: st.Lost, UndecidedData: st.Undecided, DamagedObjects: st.Objects.Damaged,
	}
}

// allDrivesUp reports whether all drives are up. Redundancy is reduced while a drive is down,
// because its data is not rebuilt as long as the drive may come back online. A lost drive is retired
// once its data has been rebuilt.
func allDrivesUp(drives []cluster.DriveView) bool {
	return !slices.ContainsFunc(drives, func(d cluster.DriveView) bool {
		state := cluster.EffectiveDriveState(&d, false)
		return state == cluster.DriveDown || state == cluster.DriveLost
	})
}

// allGroupsRedundant reports whether every group has a leader and all voters are available, as far
// as this node knows. A group still counts as redundant while one of its healthy replicas is being
// moved.
func (s *server) allGroupsRedundant(c *core) bool {
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	return !slices.ContainsFunc(c.storage.host.UnstableGroups(ctx), func(g raftgroup.GroupStatus) bool { return !g.Redundant() })
}

// waitForLeaders waits until every group has a leader. After LeaderWaitTimeout, it logs an error and
// waits only for the system group. The other groups can recover later, when the missing drives come
// back online or an operator runs the revive command.
func (s *storage) waitForLeaders(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, s.cfg.LeaderWaitTimeout)
	defer cancel()
	err := s.host.WaitReady(waiting)
	if err == nil || ctx.Err() != nil {
		return err
	}
	for _, g := range s.host.Status(ctx).Groups {
		if g.Leader.IsZero() {
			s.cfg.Logger.Error(noQuorumMessage, "group", g.Group, "replicas_here", len(g.Replicas))
			break
		}
	}
	for !s.host.IsLeader(meta.SystemGroup) {
		changed := s.host.LeaderChanged()
		select {
		case <-changed:
		case <-time.After(waitLogInterval): // in case a change was missed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// noQuorumMessage is logged when no leader can be elected because too many drives are missing.
const noQuorumMessage = "the metadata has no quorum because too many drives are missing. Check that all drives are mounted and listed in --data. " +
	"If they are permanently lost, see \"holdfast admin revive\""
