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
	// reclaimLag is the time beyond ReclaimAfter in which replaced shards are expected to be deleted.
	reclaimLag = 15 * time.Second
)

// spaceLedger provides the planner's view of the drives. It adds what the drives cannot report: the
// space that this node's steps are about to use, and the space that they will free.
type spaceLedger struct {
	r *Rebalancer

	mu      sync.Mutex
	byDrive map[id.Drive]driveSpace
	cluster *planner.Cluster    // the snapshot on which claim plans
	from    *shardmove.DriveSet // the source of that snapshot
	at      time.Time
}

type driveSpace struct {
	writing, freeing int64
	freedBy          time.Time // when freeing is reset
	fullUntil        time.Time
}

func newSpaceLedger(r *Rebalancer) *spaceLedger {
	return &spaceLedger{r: r, byDrive: map[id.Drive]driveSpace{}}
}

// reported returns the state of the drives without this node's steps.
func (l *spaceLedger) reported(set *shardmove.DriveSet) []planner.Drive {
	return set.PlannerDrives(shardmove.Conditions{Drives: l.r.cfg.Drives, Hung: &l.r.hung, Overdue: l.r.cfg.Repairs.Overdue()})
}

// adjustLocked adds the ledger to the reported state.
func (l *spaceLedger) adjustLocked(drives []planner.Drive) []planner.Drive {
	now := l.r.cfg.Now()
	for i := range drives {
		d, s := &drives[i], l.byDrive[drives[i].ID]
		if d.Free -= s.writing; now.Before(s.fullUntil) {
			d.Free = min(d.Free, 0)
		}
		if now.Before(s.freedBy) {
			d.Freeing = s.freeing
		}
	}
	return drives
}

// snapshot returns the current state for planning.
func (l *spaceLedger) snapshot() *planner.Cluster {
	set := l.r.driveSets.Current()
	drives := l.reported(set)
	l.mu.Lock()
	defer l.mu.Unlock()
	return planner.New(set.View.SchemePolicy(), l.adjustLocked(drives))
}

// hasRoomFunc returns a function that reports whether a drive can currently receive a moved shard.
func (l *spaceLedger) hasRoomFunc() func(id.Drive) bool {
	drives, now := l.reported(l.r.driveSets.Current()), l.r.cfg.Now()
	hasRoom := make(map[id.Drive]bool, len(drives))
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range drives {
		d := &drives[i]
		hasRoom[d.ID] = d.State == planner.Staying && d.Online && d.Free > d.Margin && !now.Before(l.byDrive[d.ID].fullUntil)
	}
	return func(d id.Drive) bool { return hasRoom[d] }
}

// claim returns the next step for ref. If wanted returns true for the step, claim sets aside its space
// and returns a function, which must be called with the outcome. Otherwise the function is nil.
func (l *spaceLedger) claim(ref fanout.Ref, wanted func(*planner.Step) bool) (step planner.Step, release func(done bool)) {
	set, now := l.r.driveSets.Current(), l.r.cfg.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.from != set || now.Sub(l.at).Abs() >= l.r.cfg.pollInterval {
		l.mu.Unlock() // a drive may be slow to report its status
		drives := l.reported(set)
		l.mu.Lock()
		l.cluster, l.from, l.at = planner.New(set.View.SchemePolicy(), l.adjustLocked(drives)), set, now
	}
	if step = l.cluster.Next(ref); !wanted(&step) {
		return step, nil
	}
	written, freed := step.Space(ref)
	l.cluster.Account(written, freed)
	l.addLocked(written, freed, 1)
	return step, func(done bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.addLocked(written, freed, -1); done { // the old shards are kept from now on
			l.addLocked(nil, freed, 1)
		}
	}
}

func (l *spaceLedger) addLocked(written, freed map[id.Drive]int64, sign int64) {
	now := l.r.cfg.Now()
	for d, n := range written {
		s := l.byDrive[d]
		s.writing += sign * n
		l.byDrive[d] = s
	}
	for d, n := range freed {
		s := l.byDrive[d]
		if !now.Before(s.freedBy) {
			s.freeing = 0
		}
		if s.freeing = max(0, s.freeing+sign*n); sign > 0 {
			s.freedBy = now.Add(l.r.cfg.ReclaimAfter + reclaimLag)
		}
		l.byDrive[d] = s
	}
}

// markFull records that a drive has rejected a shard as full.
func (l *spaceLedger) markFull(d id.Drive) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.byDrive[d]
	s.fullUntil = l.r.cfg.Now().Add(fullDriveBackoff)
	l.byDrive[d], l.from = s, nil
}
