package census

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta"
	"holdfast/meta/client"
	"holdfast/meta/fsm"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
	"holdfast/meta/replica"
	"holdfast/meta/store"
	"holdfast/node/drive"
	"holdfast/node/drive/log"
	"holdfast/proto/metapb"
)

// Config configures a census.
type Config struct {
	// Drives lists the directories of all drives of the cluster. Their nodes must be stopped.
	Drives []string
	// Groups is the number of Raft groups that hold object metadata. It defaults to
	// meta.DefaultGroups.
	Groups uint32
	// Logger receives the log output of drives and replicas. By default it is discarded.
	Logger *slog.Logger
}

// convergeTimeout is how long the groups may take to elect leaders and apply their logs.
const convergeTimeout = time.Minute

// census holds the state of one call to Verify.
type census struct {
	drives map[id.Drive]*drive.Drive
	host   *replica.Host
	meta   *client.Client
	layout *metapb.ClusterLayout
	codecs erasure.CodecCache

	mu         sync.Mutex
	referenced map[id.Drive]map[shardKey]bool // per drive, the shards referenced by data records or garbage records
	report     Report
}

// Verify checks the contents of all drives and returns a report. Problems with the data are
// recorded in the report. Verify returns an error only if it could not complete the check.
func Verify(ctx context.Context, cfg Config) (_ *Report, err error) {
	if cfg.Groups == 0 {
		cfg.Groups = meta.DefaultGroups
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	c := &census{drives: map[id.Drive]*drive.Drive{}, referenced: map[id.Drive]map[shardKey]bool{}}
	begin := time.Now()
	defer func() { err = errors.Join(err, c.close()) }()
	if err := c.open(ctx, cfg); err != nil {
		return nil, err
	}
	if err := c.waitConverged(ctx); err != nil {
		return nil, err
	}
	if err := c.readLayout(ctx); err != nil {
		return nil, err
	}
	for _, count := range []func(context.Context) error{c.checkReplicas, c.checkShards, c.countOrphans} {
		if err := count(ctx); err != nil {
			return nil, err
		}
	}
	c.report.Took = time.Since(begin)
	return &c.report, nil
}

// open opens the drives concurrently, and then opens the replicas on them.
func (c *census) open(ctx context.Context, cfg Config) error {
	all, errs := make([]*drive.Drive, len(cfg.Drives)), make([]error, len(cfg.Drives))
	var wg sync.WaitGroup
	for i, path := range cfg.Drives {
		wg.Go(func() { all[i], errs[i] = drive.Open(ctx, drive.Config{Path: path, Logger: cfg.Logger}) })
	}
	wg.Wait()
	groups := replica.Config{Groups: cfg.Groups, Apply: fsm.Apply, Answer: fsm.Answer, Logger: cfg.Logger}
	groups.RandomTerms = func() bool { return false } // an older release may open the drives again
	for _, d := range all {
		if d != nil {
			c.drives[d.ID()] = d
			groups.Drives = append(groups.Drives, newDriveHandle(d))
		}
	}
	err := errors.Join(errs...)
	if err == nil {
		c.host, err = replica.Open(ctx, groups)
	}
	if err == nil {
		c.meta, err = client.New(client.Config{Host: c.host, Timeout: convergeTimeout})
	}
	if err != nil {
		return fmt.Errorf("census: open drives: %w", err)
	}
	return nil
}

// newDriveHandle adapts a drive for use by replicas. It does not repair a corrupt log.
func newDriveHandle(d *drive.Drive) replica.DriveHandle {
	return replica.DriveHandle{
		ID: d.ID(), KV: store.New(d.KV(), d.FlushedVersion), Fail: d.Fail, Failed: d.Failed,
		OpenLog: func(replay raftlog.Replay) (raftlog.Log, error) {
			l, err := d.OpenRaftLog(func(p log.Pos, kind uint8, payload []byte) error { return replay(p, kind, payload) })
			if err != nil {
				return nil, err
			}
			return l, nil
		},
	}
}

// waitConverged waits until every group has a leader and every replica has applied all committed
// entries.
func (c *census) waitConverged(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, convergeTimeout)
	defer cancel()
	if err := c.meta.WaitReady(ctx); err != nil {
		return fmt.Errorf("census: not all groups elected a leader: %w: %s", err, c.convergenceProblem(ctx))
	}
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for problem := c.convergenceProblem(ctx); problem != ""; problem = c.convergenceProblem(ctx) {
		select {
		case <-ctx.Done():
			c.report.addFinding("replicas", "after %s: %s", convergeTimeout, problem)
			return nil // continue with the census anyway
		case <-tick.C:
		}
	}
	return nil
}

func (c *census) convergenceProblem(ctx context.Context) string {
	for _, g := range c.host.Status(ctx).Groups {
		if g.Leader.IsZero() {
			return fmt.Sprintf("group %d has no leader", g.Group)
		}
		// A new leader appends a second entry to announce the membership.
		if slices.ContainsFunc(g.Members, func(m raftgroup.MemberStatus) bool { return m.Drive == g.Leader && m.Uninformed }) {
			return fmt.Sprintf("the leader of group %d has not announced the membership", g.Group)
		}
		for _, r := range g.Replicas {
			if r.Applied < g.Last && r.Failed == "" && isMember(g, r.RaftID) {
				return fmt.Sprintf("the replica of group %d on drive %s has applied %d of %d entries", g.Group, r.Drive, r.Applied, g.Last)
			}
		}
	}
	return ""
}

func isMember(g raftgroup.GroupStatus, raftID uint64) bool {
	for _, m := range g.Members {
		if m.RaftID == raftID {
			return true
		}
	}
	return false
}

func (c *census) readLayout(ctx context.Context) error {
	a, err := c.meta.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{}}})
	if err != nil {
		return fmt.Errorf("census: read layout: %w", err)
	}
	c.layout = a.GetLayout()
	if got := c.layout.GetCluster().GetGroups(); got != c.meta.Groups() {
		return fmt.Errorf("census: the cluster has %d groups, want %d", got, c.meta.Groups())
	}
	return nil
}

func (c *census) close() error {
	var errs []error
	if c.host != nil {
		errs = append(errs, c.host.Close())
	}
	for _, d := range c.drives {
		errs = append(errs, d.Close())
	}
	return errors.Join(errs...)
}
