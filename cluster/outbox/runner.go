package outbox

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/meta/fsm"
)

// Runner delivers the events of the groups that this node leads.
type Runner struct {
	cfg Config

	mu     sync.RWMutex
	groups map[uint32]*group // groups whose events are being delivered
	counts statsByTarget
}

// New returns a Runner. Call Run to start it.
func New(cfg Config) (*Runner, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	return &Runner{cfg: cfg, groups: map[uint32]*group{}, counts: statsByTarget{targets: map[string]*TargetStats{}, failing: map[string]bool{}}}, nil
}

// NotifyApplied schedules the delivery of events that a group has just applied. It is called on the
// group's leader and does not block.
func (r *Runner) NotifyApplied(groupNum uint32, events []fsm.EventRecord) {
	r.mu.RLock()
	g := r.groups[groupNum]
	r.mu.RUnlock()
	if g != nil { // if delivery has not started yet, loadOutboxes finds the events later
		g.addEvents(events)
	}
}

// leaderPollInterval is how often the Runner checks which groups this node leads.
const leaderPollInterval = time.Second

// Run delivers events until ctx is done.
func (r *Runner) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		for n := meta.SystemGroup + 1; n <= r.cfg.Metadata.Groups(); n++ {
			if g := r.claimGroup(ctx, n); g != nil {
				wg.Go(func() {
					g.run(ctx)
					r.mu.Lock()
					delete(r.groups, n)
					r.mu.Unlock()
				})
			}
		}
		if wait.Sleep(ctx, wait.NextTick(leaderPollInterval)) != nil {
			return
		}
	}
}

// claimGroup creates the delivery state for a group. It returns nil if this node is not the leader
// or delivery is already running.
func (r *Runner) claimGroup(ctx context.Context, groupNum uint32) *group {
	term := r.cfg.Groups.Term(groupNum)
	r.mu.Lock()
	defer r.mu.Unlock()
	if term == 0 || r.groups[groupNum] != nil {
		return nil
	}
	g := &group{runner: r, number: groupNum, term: term, boxes: map[outboxKey]*outboxState{}, workers: map[string]*targetWorker{},
		laneQueues: map[string]*laneQueue{}, targetUpdates: map[string]*targetUpdate{}, ackNow: make(chan struct{}, 1)}
	g.ctx, g.cancel = context.WithCancel(ctx)
	r.groups[groupNum] = g
	return g
}
