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
	"holdfast/meta/replica"
	"holdfast/node"
)

// statusTimeout bounds how long a scrape waits for the replicas.
const statusTimeout = 2 * time.Second

const (
	// readyTimeout bounds how long a look at /-/ready waits for the groups: who looks waits a second, mostly.
	readyTimeout = 800 * time.Millisecond
	// settlePatience is how long a node that starts is not ready for what the whole cluster lacks: who restarts one
	// node after the other goes on when it is.
	settlePatience = 2 * time.Minute
)

// notReadyFor returns why this node cannot serve, and what the whole cluster lacks. Once the node has settled, the second is
// no reason to send requests elsewhere, as long as most reads work: they would find the same there.
func (s *server) notReadyFor(r *http.Request) (reasons, degraded []string) {
	c := s.running()
	if peers := s.peers.Load(); peers != nil {
		if h := s.front.running.Load(); h == nil || !h.settled.Load() { // else it is the others that must go
			reasons = peers.Strangers()
		}
	}
	if c == nil {
		if f := s.front.former.Load(); f != nil {
			if waiting := f.Waiting(); waiting != "" {
				return append(reasons, waiting), nil
			}
		}
		return append(reasons, "opening the drives"), nil
	}
	if len(reasons) > 0 {
		return reasons, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	silent, err := s.leaderless(ctx, c)
	groups := int(c.meta.Groups()) + 1
	if silent > 0 {
		degraded = append(degraded, fmt.Sprintf("%d of %d metadata groups do not respond: %v", silent, groups, err))
	}
	h := s.front.running.Load()
	if h == nil {
		if missing := s.missing(); missing != "" {
			return append([]string{missing}, degraded...), nil
		}
		return append(degraded, "waiting for the metadata"), nil
	}
	if n, want := c.healthyDrives(), c.scheme.WriteQuorum(); n < want {
		degraded = append(degraded, fmt.Sprintf("too few drives for writes: %d can take data, and scheme %s needs %d", n, c.scheme, want))
	}
	readable := c.servingDrives()
	if readable < c.scheme.K {
		degraded = append(degraded, fmt.Sprintf("too few drives for reads: %d respond, and scheme %s needs %d", readable, c.scheme, c.scheme.K))
	}
	if h.notReady(degraded, 2*silent > groups || readable < c.scheme.K, time.Now()) {
		return degraded, nil
	}
	return nil, degraded
}

// notReady reports whether what is amiss makes this node not ready: most reads fail here, or it has just started and not seen
// the cluster whole since.
func (h *handlers) notReady(amiss []string, failing bool, now time.Time) bool {
	if len(amiss) == 0 {
		h.settled.Store(true)
	}
	return failing || !h.settled.Load() && now.Sub(h.since) < settlePatience
}

// leaderless is how many groups do not answer, and why one does not.
func (s *server) leaderless(ctx context.Context, c *core) (n int, err error) {
	if s.network != nil {
		return s.network.leaderless(ctx)
	}
	for group := range c.storage.host.Groups() + 1 {
		if !c.storage.host.Leads(group) {
			n, err = n+1, fmt.Errorf("metadata group %d has no leader", group)
		}
	}
	return n, err
}

func (s *server) engineRuns() bool { return s.front.running.Load() != nil }

// servingDrives is how many drives can be read from.
func (c *core) servingDrives() (n int) {
	for _, d := range c.drives.All() {
		if !d.Status().Out {
			n++
		}
	}
	return n
}

func (c *core) healthyDrives() (n int) {
	for _, d := range c.drives.All() {
		if st := d.Status(); !st.Out && !st.ReadOnly {
			n++
		}
	}
	return n
}

// driveFigures are of the drives here: whoever adds up what all nodes say counts each once.
func (s *server) driveFigures() []telemetry.Drive {
	c := s.running()
	if c == nil {
		return nil
	}
	var all []telemetry.Drive
	for _, d := range c.storage.routes.All() {
		all = append(all, driveFigure(d.Status()))
	}
	return append(all, unopened(s.cfg.Data, all)...)
}

// unopened are the data directories without an open drive, such as those whose disk was missing at the start: they count as down, or
// nobody would be alerted once the data is rebuilt elsewhere. Nothing but their path is known.
func unopened(dirs []string, open []telemetry.Drive) (down []telemetry.Drive) {
	for _, path := range dirs {
		if !slices.ContainsFunc(open, func(d telemetry.Drive) bool { return filepath.Clean(d.Path) == filepath.Clean(path) }) {
			down = append(down, telemetry.Drive{Path: path, Out: true})
		}
	}
	return down
}

func driveFigure(st node.Status) telemetry.Drive {
	return telemetry.Drive{
		ID: st.ID.String(), Path: st.Path, Out: st.Out, ReadOnly: st.ReadOnly,
		TotalBytes: st.TotalBytes, FreeBytes: st.FreeBytes, Shards: st.Shards,
	}
}

func (s *server) groups() []replica.GroupStatus {
	c := s.running()
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	return c.storage.host.Status(ctx).Groups
}

func (s *server) groupFigures() []telemetry.Group {
	var all []telemetry.Group
	for _, g := range s.groups() {
		all = append(all, figuresOf(&g))
	}
	return all
}

// figuresOf is what a node knows of a group. Followers know their leader, too: its own node may be out of the monitoring's reach.
func figuresOf(g *replica.GroupStatus) telemetry.Group {
	f := telemetry.Group{Number: g.Group, Leader: !g.Leader.IsZero(), Term: g.Term}
	for _, r := range g.Replicas {
		f.Applied, f.Term, f.Leader = max(f.Applied, r.Applied), max(f.Term, r.Term), f.Leader || r.Leader != 0
	}
	return f
}

func (s *server) repairFigures() telemetry.Repair {
	c := s.running()
	if c == nil || !s.engineRuns() {
		return telemetry.Repair{}
	}
	st := c.repair.Stats()
	sound := st.Undecided+st.Objects.Damaged+st.Lost == 0 && len(c.storage.corrupt()) == 0
	return telemetry.Repair{
		FullRedundancy: sound && c.repair.Idle() && !s.lacksShards(c.storage) && s.drivesServe() && s.replicasWhole(c),
		Queued:         st.Queued, RebuiltShards: st.Rebuilt, FailedRebuilds: st.Failed,
		ScrubbedShards: st.Verified, DamagedShards: st.Damaged, Scrubs: st.Scrubs, LastScrub: st.LastScrub, GarbageData: st.Garbage,
		ReclaimedData: st.Reclaimed, OrphanShards: st.Orphans, WrongShards: st.Wrong, LostData: st.Lost, UndecidedData: st.Undecided, DamagedObjects: st.Objects.Damaged,
	}
}

// drivesServe reports whether no drive is down: its data is not rebuilt yet, because it may come back.
func (s *server) drivesServe() bool {
	drives := s.directory.View().Drives
	return !slices.ContainsFunc(drives, func(d cluster.DriveView) bool { return cluster.StateOf(&d, false) == cluster.DriveDown })
}

// replicasWhole reports whether, as far as this process can tell, every group has a leader and all its
// voters. The move of a healthy replica does not reduce redundancy.
func (s *server) replicasWhole(c *core) bool {
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	return !slices.ContainsFunc(c.storage.host.Troubles(ctx), func(g replica.GroupStatus) bool { return !g.Redundant() })
}

// majorities waits until every group has a leader, and goes on without those that find none, if the system group does. Drives that are
// missing may still come, or an operator lets the groups go on without them.
func (s *storage) majorities(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, s.cfg.ElectionPatience)
	defer cancel()
	err := s.host.WaitReady(waiting)
	if err == nil || ctx.Err() != nil {
		return err
	}
	for _, g := range s.host.Status(ctx).Groups {
		if g.Leader.IsZero() {
			s.cfg.Logger.Error(lostMajority, "group", g.Group, "replicas_here", len(g.Replicas))
			break
		}
	}
	for !s.host.Leads(meta.SystemGroup) {
		changed := s.host.Changed()
		select {
		case <-changed:
		case <-time.After(waitLine): // what changed before that
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// lostMajority says what to do where drives are missing.
const lostMajority = "too few drives of this cluster are here: its metadata finds no majority. Check that all drives are mounted and in --data. " +
	"If they are lost for good, see \"holdfast admin revive\""
