package rebalance

import (
	"sync"
	"time"

	"holdfast/cluster/planner"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

const (
	// fullDriveBackoff is how long a drive is skipped after it has rejected a shard as full.
	fullDriveBackoff = time.Minute
	// statusLag is how long it can take for a write to show in the status of a remote drive.
	statusLag = 3 * time.Second
	// reclaimLag is the time beyond ReclaimAfter in which replaced shards are expected to be deleted.
	reclaimLag = 15 * time.Second
)

// spaceLedger provides the planner's view of the drives. It adds what the drives have not reported yet:
// the space that steps are using, and the space that they will free.
//
// The leaders of the other groups use the same drives at the same time, and this node cannot see their
// steps. Groups hold similar data, so the ledger assumes that they all do as much as this node's groups.
type spaceLedger struct {
	r *Rebalancer

	mu      sync.Mutex
	byDrive map[id.Drive]*driveSpace
	period  time.Time           // when the current period of driveSpace.written began
	cluster *planner.Cluster    // the snapshot on which claim plans
	from    *shardmove.DriveSet // the source of that snapshot
	at      time.Time
	led     int // the number of groups that this node led at that time
}

type driveSpace struct {
	writing   int64
	written   [2]int64 // in the current and the previous period of statusLag
	freeing   int64
	freedBy   time.Time // when freeing is reset
	fullUntil time.Time
}

func newSpaceLedger(r *Rebalancer) *spaceLedger {
	return &spaceLedger{r: r, byDrive: map[id.Drive]*driveSpace{}}
}

func (l *spaceLedger) driveLocked(d id.Drive) *driveSpace {
	if l.byDrive[d] == nil {
		l.byDrive[d] = &driveSpace{}
	}
	return l.byDrive[d]
}

// expireLocked forgets the writes that the drives have reported by now, and the shards that should have
// been deleted.
func (l *spaceLedger) expireLocked(now time.Time) {
	periods := now.Sub(l.period).Abs() / statusLag
	if periods > 0 {
		l.period = now
	}
	for _, s := range l.byDrive {
		for range min(periods, 2) {
			s.written = [2]int64{0, s.written[0]}
		}
		if !now.Before(s.freedBy) {
			s.freeing = 0
		}
	}
}

// reported returns the state of the drives without the ledger.
func (l *spaceLedger) reported(set *shardmove.DriveSet) []planner.Drive {
	return set.PlannerDrives(shardmove.Conditions{Drives: l.r.cfg.Drives, Hung: &l.r.hung, Overdue: l.r.cfg.Repairs.Overdue()})
}

// adjust adds this node's use of a drive to a snapshot, extrapolated to all groups. The used space also
// counts as about to be freed, because it is only an estimate: work should wait, not look elsewhere.
func (l *spaceLedger) adjust(c *planner.Cluster, d id.Drive, used, freed int64, ledGroups int) {
	all, led := int64(l.r.cfg.Metadata.Groups()), int64(max(1, ledGroups))
	c.Adjust(d, -used*all/led, (used+freed)*all/led)
}

// snapshot returns the current state for planning.
func (l *spaceLedger) snapshot() *planner.Cluster {
	set, led, now := l.r.driveSets.Current(), len(l.r.ledGroups()), l.r.cfg.Now()
	drives := l.reported(set) // without the lock, because a drive may be slow to report its status
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLocked(now)
	for i := range drives {
		if d := &drives[i]; now.Before(l.driveLocked(d.ID).fullUntil) {
			d.Free = min(d.Free, 0)
		}
	}
	c := planner.New(set.View.SchemePolicy(), drives)
	for d, s := range l.byDrive {
		l.adjust(c, d, s.writing+s.written[0]+s.written[1], s.freeing, led)
	}
	return c
}

// hasRoomFunc returns a function that reports whether a drive can currently receive a moved shard.
func (l *spaceLedger) hasRoomFunc() func(id.Drive) bool {
	drives, now := l.reported(l.r.driveSets.Current()), l.r.cfg.Now()
	hasRoom := make(map[id.Drive]bool, len(drives))
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range drives {
		d := &drives[i]
		hasRoom[d.ID] = d.State == planner.Staying && d.Online && d.Free > d.Margin && !now.Before(l.driveLocked(d.ID).fullUntil)
	}
	return func(d id.Drive) bool { return hasRoom[d] }
}

// claim returns the next step for ref. If wanted returns true for the step, claim sets aside its space
// and returns a function, which must be called with the outcome. Otherwise the function is nil.
// If skipRebuild is set, a drain does not wait for a rebuild.
func (l *spaceLedger) claim(ref fanout.Ref, skipRebuild bool, wanted func(*planner.Step) bool) (step planner.Step, release func(done bool)) {
	set, now := l.r.driveSets.Current(), l.r.cfg.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.from != set || now.Sub(l.at).Abs() >= l.r.cfg.pollInterval {
		l.mu.Unlock()
		c, led := l.snapshot(), len(l.r.ledGroups())
		l.mu.Lock()
		l.cluster, l.from, l.at, l.led = c, set, now, led
	}
	if step = l.cluster.Next(ref); skipRebuild {
		step = step.SkipRebuild()
	}
	if !wanted(&step) {
		return step, nil
	}
	written, freed := step.Space(ref)
	for d, n := range written {
		l.driveLocked(d).writing += n
		l.adjust(l.cluster, d, n, 0, l.led)
	}
	for d, n := range freed {
		l.addFreeingLocked(d, n)
		l.adjust(l.cluster, d, 0, n, l.led)
	}
	return step, func(done bool) { l.release(written, freed, done) }
}

func (l *spaceLedger) release(written, freed map[id.Drive]int64, done bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for d, n := range written {
		s := l.driveLocked(d)
		if s.writing -= n; done {
			s.written[0] += n
		}
	}
	for d, n := range freed {
		s := l.driveLocked(d)
		if s.freeing = max(0, s.freeing-n); done { // the old shards are kept from now on
			l.addFreeingLocked(d, n)
		}
	}
}

func (l *spaceLedger) addFreeingLocked(d id.Drive, n int64) {
	s := l.driveLocked(d)
	s.freeing, s.freedBy = s.freeing+n, l.r.cfg.Now().Add(l.r.cfg.ReclaimAfter+reclaimLag)
}

// markFull records that a drive has rejected a shard as full.
func (l *spaceLedger) markFull(d id.Drive) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.driveLocked(d).fullUntil, l.from = l.r.cfg.Now().Add(fullDriveBackoff), nil
}
