// Package replicaplan decides which drives hold the voters and standbys of each metadata group, and
// applies the changes to the groups that this node leads.
package replicaplan

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/meta/replica"
)

const (
	// repairInterval is the time between checks for missing replicas.
	repairInterval = 2 * time.Second
	// drainCheckInterval is the maximum delay between attempts to move pending replicas.
	drainCheckInterval = 10 * time.Second
	// maxRetryInterval is the time between checks of a balanced cluster.
	maxRetryInterval = 10 * time.Minute
)

// Monitor tracks offline drives. It is implemented by *repair.Repairer.
type Monitor interface {
	// Downtime returns how long a drive has been offline.
	Downtime(d id.Drive) time.Duration
	// RepairAfter returns how long a drive may be offline before its contents are rebuilt.
	RepairAfter() time.Duration
}

// Config holds the dependencies of a Manager.
type Config struct {
	Layout  shardmove.Layout
	Drives  shardmove.DriveResolver
	Monitor Monitor
	Groups  shardmove.Groups
	// NumGroups returns the number of object groups.
	NumGroups func() uint32
	// SetRole changes the role of a group's replica; see replica.Host.SetRole.
	SetRole func(ctx context.Context, group uint32, drive id.Drive, role replica.Role) error
	// Members maps each group in the cluster to the drives that hold its replicas. Groups that do
	// not respond are omitted.
	Members      func(ctx context.Context) map[uint32][]id.Drive
	Now          func() time.Time
	Logger       *slog.Logger
	pollInterval time.Duration // the default is 1 second
}

// Progress describes the replica changes in the groups that this node leads.
type Progress struct {
	// Surveyed reports whether the counts are up to date for all of these groups.
	Surveyed bool
	// MovedReplicas is the number of replicas moved since startup. LeftReplicas is the number of
	// groups in which a change is pending or in progress.
	MovedReplicas, LeftReplicas int64
	// Draining holds the number of replicas on each draining drive.
	Draining map[id.Drive]int64
}

// Manager changes the members of the groups that this node leads.
type Manager struct {
	cfg       Config
	driveSets shardmove.DriveSetCache

	mu              sync.Mutex
	progress        Progress
	replicasLeft    map[id.Drive]int64
	replicaCoverage surveyCoverage
}

// surveyCoverage identifies the cluster state and the groups for which progress counts are valid.
type surveyCoverage struct {
	key    shardmove.Fingerprint
	groups []uint32
}

// New creates a Manager. Call Run to start it.
func New(cfg Config) (*Manager, error) {
	if err := kind.Require("replicaplan", &cfg, "Layout", "Drives", "Monitor", "Groups", "NumGroups", "Members"); err != nil {
		return nil, err
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	cfg.pollInterval, cfg.Logger = cmp.Or(cfg.pollInterval, time.Second), cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	return &Manager{cfg: cfg, driveSets: shardmove.DriveSetCache{Layout: cfg.Layout}}, nil
}

// Run changes members until ctx is done.
func (r *Manager) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { r.repairLoop(ctx) })
	r.balanceLoop(ctx)
	loops.Wait()
}

// Progress returns a snapshot of the progress.
func (r *Manager) Progress() Progress {
	key, led := r.currentFingerprint(), r.ledGroups()
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.progress
	p.Surveyed = len(led) == 0 || r.replicaCoverage.key == key && isSubset(led, r.replicaCoverage.groups)
	p.Draining = maps.Clone(r.replicasLeft)
	return p
}

func isSubset(sub, super []uint32) bool {
	return !slices.ContainsFunc(sub, func(g uint32) bool { return !slices.Contains(super, g) })
}

func (r *Manager) paused() bool { return r.driveSets.Current().View.Settings.GetRebalancePaused() }

func (r *Manager) leads(group uint32) bool { return r.cfg.Groups.IsLeader(group) }

func (r *Manager) ledGroups() []uint32 {
	return shardmove.LedGroups(r.cfg.Groups, meta.SystemGroup, r.cfg.NumGroups())
}

func (r *Manager) reachable(d id.Drive) bool {
	drive, ok := r.cfg.Drives.Drive(d)
	return ok && !drive.Status().Out
}

func (r *Manager) acceptsShardsFunc(drives *shardmove.DriveSet) func(id.Drive) bool {
	return func(d id.Drive) bool { return drives.AcceptsShards(d) && r.reachable(d) }
}

func (r *Manager) currentFingerprint() shardmove.Fingerprint {
	drives := r.driveSets.Current()
	return drives.Fingerprint(r.acceptsShardsFunc(drives))
}

func (r *Manager) pollDebouncer(d *shardmove.Debouncer) (key shardmove.Fingerprint, stable bool) {
	drives := r.driveSets.Current()
	return d.Poll(drives, r.acceptsShardsFunc(drives), r.cfg.Now())
}
