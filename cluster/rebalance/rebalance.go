package rebalance

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"holdfast/cluster/jobs"
	"holdfast/cluster/planner"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// Rebalancer runs the background work described in the package comment.
type Rebalancer struct {
	cfg        Config
	driveSets  *shardmove.DriveSetCache
	kick       chan struct{}
	kicks      atomic.Int64 // number of calls to Wake
	limiter    *jobs.RateLimiter
	scanRate   *jobs.RateLimiter   // counts records instead of bytes
	window     *semaphore.Weighted // see transferWindow
	surveyTurn *semaphore.Weighted // held by a survey that is not looking for lost shards
	leftovers  *leftoverSet
	space      *spaceLedger
	hung       shardmove.HungCalls
	state      atomic.Pointer[clusterState]

	mu                   sync.Mutex
	progress             Progress
	surveys              map[uint32]*survey // the last survey of each group that this node leads
	meter, reencodeMeter shardmove.RateMeter
	busy                 bool // shards are being moved
}

// clusterState is the part of the cluster's state that determines when groups are scanned.
type clusterState struct {
	key    shardmove.Fingerprint
	stable bool       // the key has not changed for a while
	lost   []id.Drive // the drives whose shards have to be rebuilt
	// emptying is set if a drive is lost or draining.
	emptying bool
	kicks    int64
}

// hasLostSince reports whether a drive is lost that was not in the earlier state.
func (s *clusterState) hasLostSince(earlier *clusterState) bool {
	return slices.ContainsFunc(s.lost, func(d id.Drive) bool { return !slices.Contains(earlier.lost, d) })
}

var (
	errNotLeader     = errors.New("rebalance: this node is no longer the group's leader")
	errLayoutChanged = errors.New("rebalance: the layout has changed")
	errDriveLost     = errors.New("rebalance: a drive has been lost")
)

// isInterruption reports whether err means that work was stopped, as opposed to having failed.
func isInterruption(err error) bool {
	return errors.Is(err, errNotLeader) || errors.Is(err, errLayoutChanged) || errors.Is(err, errDriveLost)
}

// New creates a Rebalancer. Call Run to start it.
func New(cfg Config) (*Rebalancer, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	r := &Rebalancer{
		cfg: cfg, driveSets: &shardmove.DriveSetCache{Layout: cfg.Layout}, kick: make(chan struct{}, 1), leftovers: newLeftoverSet(),
		window: semaphore.NewWeighted(transferWindow * shardmove.MaxScale), surveyTurn: semaphore.NewWeighted(1), surveys: map[uint32]*survey{},
	}
	r.limiter, r.space = &jobs.RateLimiter{Rate: r.rateLimit}, newSpaceLedger(r)
	r.scanRate = &jobs.RateLimiter{Rate: func() int64 { return int64(r.cfg.recordsPerSecond) * r.scale() }}
	return r, nil
}

// Run runs the background work, with the scans as a job of runner. It returns when ctx is done and all
// outstanding drive operations have returned.
func (r *Rebalancer) Run(ctx context.Context, runner *jobs.Runner) {
	ctx = node.Background(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { r.leftoverLoop(ctx) })
	wg.Go(func() { r.retireLoop(ctx) })
	runner.Run(ctx, jobs.Job{Name: "rebalance", Unit: "object", Scope: jobs.Node, Interval: r.cfg.pollInterval, Start: r.newTask})
	wg.Wait()
	r.hung.Wait()
}

// newTask returns the task that follows the cluster's state, and runs a scan for each group that this
// node leads.
func (r *Rebalancer) newTask(uint32) jobs.Task {
	var debouncer shardmove.Debouncer
	wakeups, last := map[uint32]chan struct{}{}, &clusterState{}
	return jobs.Task{Wake: r.kick, Step: func(ctx context.Context) error {
		drives := r.driveSets.Current()
		now := &clusterState{kicks: r.kicks.Load(), lost: r.cfg.Repairs.Overdue()}
		debouncer.SkipWait = now.kicks != last.kicks
		now.key, now.stable = debouncer.Poll(drives, r.space.hasRoomFunc(), r.cfg.Now())
		for i := range drives.View.Drives {
			d := &drives.View.Drives[i]
			gone := d.State == metapb.Drive_GONE && !d.Metadata
			if gone {
				now.lost = append(slices.Clip(now.lost), d.ID)
			}
			now.emptying = now.emptying || gone || drives.Disposition(d.ID) == shardmove.Leaving
		}
		r.state.Store(now)
		if now.stable && (!last.stable || now.kicks != last.kicks) || now.hasLostSince(last) {
			for _, wake := range wakeups {
				wait.Signal(wake)
			}
		}
		last = now
		jobs.Supervise(ctx, r.ledGroups(), func(group uint32) jobs.Task {
			wakeups[group] = make(chan struct{}, 1)
			return jobs.Task{Step: newGroupScan(r, group).step, Wake: wakeups[group], Stop: func() { r.publish(group, nil) }}
		})
		return nil
	}}
}

// Wake triggers an immediate survey of all groups that this node leads.
func (r *Rebalancer) Wake() {
	r.kicks.Add(1)
	wait.Signal(r.kick)
}

func (r *Rebalancer) coordinator() shardmove.Coordinator {
	return shardmove.Coordinator{Metadata: r.cfg.Metadata, Drives: r.cfg.Drives, HungCalls: &r.hung, Now: r.cfg.Now, Logger: r.cfg.Logger}
}

func (r *Rebalancer) settings() *metapb.Settings { return r.driveSets.Current().View.Settings }

func (r *Rebalancer) paused() bool { return r.settings().GetRebalancePaused() || r.cfg.IsHeld() }

func (r *Rebalancer) policy() erasure.Policy { return r.driveSets.Current().View.SchemePolicy() }

// rateLimit returns the configured transfer rate in bytes per second.
func (r *Rebalancer) rateLimit() int64 {
	if n := r.settings().GetRebalanceBytesPerSecond(); n > 0 {
		return int64(min(n, 1<<50))
	}
	return defaultBytesPerSecond * r.scale()
}

func (r *Rebalancer) scale() int64 { return r.driveSets.Current().Scale() }

func (r *Rebalancer) leads(group uint32) bool { return r.cfg.Groups.IsLeader(group) }

// ledGroups returns the object groups that this node leads.
func (r *Rebalancer) ledGroups() []uint32 {
	return shardmove.LedGroups(r.cfg.Groups, meta.SystemGroup+1, r.cfg.Metadata.Groups())
}

// waitsForStandbys reports whether a step must wait because it would re-encode data in a group whose
// standbys lag. Old shards are kept until a standby has the new layout, so they would fill the drives.
func (r *Rebalancer) waitsForStandbys(group uint32, step *planner.Step) bool {
	return step.Action == planner.Reencode && r.cfg.StandbyLag(group) > maxStandbyLag
}
