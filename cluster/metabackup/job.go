package metabackup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/internal/wait"
	"holdfast/meta/backup"
	"holdfast/meta/raftgroup"
)

const (
	// interval is the age at which a group's backup is renewed.
	interval = 24 * time.Hour
	// checkInterval is how often a node lists its backups and checks which groups are due.
	checkInterval = time.Minute
	// startDelay postpones scheduled backups after a start, until the other nodes and drives are up.
	startDelay = 10 * time.Minute
	// retryDelay is the time after which a failed backup, or one that lacks copies, is repeated.
	retryDelay = time.Hour
	// requestPollInterval replaces checkInterval while a requested backup is incomplete, because a
	// group can change its leader in the meantime.
	requestPollInterval = 2 * time.Second
	// completionPollInterval is how often BackUpNow checks the backups.
	completionPollInterval = 500 * time.Millisecond
)

// Groups exports the groups that this node leads. It is implemented by *replica.Host.
type Groups interface {
	Groups() uint32
	IsLeader(group uint32) bool
	Export(ctx context.Context, group uint32, write func(context.Context, backup.Header, func() ([]byte, error)) error) error
}

// Drive gives access to the directory of a local drive. It is implemented by *drive.Drive.
type Drive interface {
	UseDirectory(newBytes int64, use func(fsys vfs.FS, dir string) error) error
	Hold(ctx context.Context) error
	CheckHold() error
	MarkHeld(since time.Time) error
	InterruptedHold() (since time.Time, restored, isHeld bool)
	RestoreHold() error
	Release()
}

// Config configures a Job.
type Config struct {
	Groups Groups
	View   func() *cluster.View
	// Drive returns a local drive that is in service.
	Drive func(id.Drive) (Drive, bool)
	// Kept, if set, returns the replicas of other histories on a local drive.
	Kept func(id.Drive) []raftgroup.KeptReplica
	// Dial returns a connection to another node. It is never called on a standalone server.
	Dial func(address string) grpc.ClientConnInterface
	// OnHold, if set, is called when a hold starts or ends on this node.
	OnHold func(held bool)
	// CheckObjects reports whether every object is known to be readable, and whether any is known to be lost.
	// It is called only for an interrupted hold.
	CheckObjects func(context.Context) (intact, anyLost bool)
	// Off stops this node from writing, storing and deleting backups. It still reports its files.
	Off    bool
	Now    func() time.Time
	Logger *slog.Logger
}

// Job backs up the groups that this node leads, and stores backups on the local drives.
type Job struct {
	cfg     Config
	started time.Time
	wake    chan struct{}
	hold    atomic.Pointer[Hold] // the latest hold, or nil
	local   localHold

	mu        sync.Mutex
	drives    map[id.Drive]*localDrive
	requested time.Time // every group needs a backup with at least this time
	running   *Progress
	failures  map[uint32]Failure
}

// New returns a Job.
func New(cfg Config) (*Job, error) {
	if err := kind.Require("metabackup", cfg, "Groups", "View", "Drive", "Dial", "Now", "Logger"); err != nil {
		return nil, err
	}
	if cfg.Kept == nil {
		cfg.Kept = func(id.Drive) []raftgroup.KeptReplica { return nil }
	}
	if cfg.OnHold == nil {
		cfg.OnHold = func(bool) {}
	}
	return &Job{
		cfg: cfg, started: cfg.Now(), wake: make(chan struct{}, 1),
		drives: map[id.Drive]*localDrive{}, failures: map[uint32]Failure{},
		local: localHold{busy: make(chan struct{}, 1), started: make(chan struct{}, 1)},
	}, nil
}

// Job returns the background job that writes the backups that are due, and deletes obsolete ones.
// It has one task per node, because all groups share the inventory and the rate limit.
func (j *Job) Job() jobs.Job {
	return jobs.Job{
		Name: "metadata-backup", Unit: "byte", Scope: jobs.Node, Interval: checkInterval,
		Start: func(uint32) jobs.Task { return jobs.Task{Step: j.step, Wake: j.wake} },
	}
}

func (j *Job) step(ctx context.Context) error {
	_, _ = j.changeHold(ctx, &holdCall{}) // releases the drives that were opened after their hold ended
	j.scanDrives(ctx)
	j.startVerifying(ctx)
	if j.cfg.Off {
		return nil
	}
	return j.serveGroups(ctx)
}

// serveGroups backs up and prunes the groups that this node leads. It returns an error if a
// backup fails, and for as long as the last two backups of such a group have failed.
func (j *Job) serveGroups(ctx context.Context) (err error) {
	requested := j.requestedTime()
	scheduled := j.cfg.Now().Sub(j.started).Abs() >= startDelay
	recent := j.cfg.Now().Sub(requested) < retryDelay
	var inv *inventory
	for group := uint32(0); group <= j.cfg.Groups.Groups() && ctx.Err() == nil && !j.isFrozen(); group++ {
		leader := j.cfg.Groups.IsLeader(group)
		if !recent && !(leader && scheduled) {
			continue
		}
		if inv == nil {
			inv = j.collect(ctx)
		}
		wanted := inv.lastAttempt(group).Before(requested)
		if wanted && recent {
			jobs.RunAgainIn(ctx, requestPollInterval)
		}
		if !leader || inv.isRunning(group) {
			continue
		}
		if wanted || scheduled && inv.isDue(group) {
			err = cmp.Or(j.backUp(ctx, inv, group), err)
			inv = j.collect(ctx)
		}
		j.prune(ctx, inv, group)
		err = cmp.Or(err, j.repeatedFailure(group, inv.newest(group).Time))
	}
	return err
}

// repeatedFailure returns an error if this node has failed more than once to back up a group, and
// no node has succeeded since. lastBackup is the time of the group's newest backup.
func (j *Job) repeatedFailure(group uint32, lastBackup time.Time) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if f := j.failures[group]; f.previous.After(lastBackup) {
		return fmt.Errorf("group %d: %s", group, f.Error)
	}
	return nil
}

func (j *Job) requestedTime() time.Time {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.requested.Sub(j.cfg.Now()) > maxClockSkew { // no backup could fulfill the request
		return time.Time{}
	}
	return j.requested
}

// Request identifies a requested backup, which is complete once Status.Last has reached Time.
type Request struct {
	Time time.Time `json:"time"`
}

// Start requests a new backup of every group, and does not wait for it.
func (j *Job) Start(ctx context.Context) (Request, error) {
	inv := j.collect(ctx)
	if reason := inv.disabledReason(); reason != "" {
		return Request{}, kind.New(kind.InvalidArgument, "cannot back up the metadata: %s", reason)
	}
	for _, r := range inv.reports {
		if r != nil && r.Hold.IsActive() && r.Hold.Ready {
			return Request{}, kind.Wrap(kind.Conflict, errHeld, "cannot back up the metadata")
		}
	}
	// The clocks of the nodes differ, so choose a time that no earlier backup can satisfy.
	var r Request
	for group := range j.cfg.Groups.Groups() + 1 {
		r.Time = later(r.Time, inv.nextTime(group))
	}
	if len(j.broadcast(ctx, inv.view, &call{Op: opStart, Time: r.Time})) == 0 {
		return Request{}, kind.New(kind.Unavailable, "metabackup: no storage node responded")
	}
	return r, nil
}

// BackUpNow requests a new backup of every group, and waits until all are complete or one fails.
func (j *Job) BackUpNow(ctx context.Context) error {
	r, err := j.Start(ctx)
	for idleSince := j.cfg.Now(); err == nil; err = wait.Sleep(ctx, completionPollInterval) {
		inv, complete := j.collect(ctx), true
		for group := range j.cfg.Groups.Groups() + 1 {
			if g := inv.groupStatus(group); g.Last.Before(r.Time) {
				if complete = false; g.Failure != nil && !g.Failure.Time.Before(r.Time) {
					if g.Failure.NoDrive {
						return ErrNoDrive
					}
					return fmt.Errorf("metabackup: back up group %d: %s", group, g.Failure.Error)
				}
			}
		}
		switch {
		case complete:
			return nil
		case len(inv.running) > 0:
			idleSince = j.cfg.Now()
		case j.cfg.Now().Sub(idleSince) > checkInterval: // a restart discards the request
			return kind.New(kind.Unavailable, "metabackup: the backup of some groups did not start")
		}
	}
	return err
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
