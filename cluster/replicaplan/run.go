package replicaplan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
)

var (
	errPreempted         = errors.New("a repair takes precedence")
	errTargetQuarantined = errors.New("the target drive has a quarantined replica")
	errTargetOffline     = errors.New("the target drive is offline or leaving the cluster")
)

// run is a step in progress.
type run struct {
	step
	cancel    context.CancelCauseFunc
	result    chan error
	healthyAt time.Time // when the target was last healthy
}

// hasSlot reports whether another step may start. A group with an even number of voters is halfway
// through a change, and does not wait for other groups.
func (m *Manager) hasSlot(g *raftgroup.GroupStatus, next step) bool {
	free := maxConcurrentSteps[next.priority]
	for _, state := range m.groups {
		if state.run != nil && state.run.priority == next.priority {
			free--
		}
	}
	return free > 0 || next.action == setRole && len(shardmove.Voters(g))%2 == 0
}

// start runs a step in the background, and wakes the job when the step has ended.
func (m *Manager) start(ctx context.Context, group uint32, s step) *run {
	ctx, cancel := context.WithCancelCause(ctx)
	r := &run{step: s, cancel: cancel, result: make(chan error, 1), healthyAt: time.Now()}
	m.running.Go(func() {
		defer cancel(nil)
		err := m.apply(ctx, group, s)
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		r.result <- err
		wait.Signal(m.wake)
	})
	return r
}

func (m *Manager) apply(ctx context.Context, group uint32, s step) (err error) {
	begin, logger := time.Now(), m.cfg.Logger.With("group", group)
	switch s.action {
	case cancelMove:
		if err = m.cfg.Groups.CancelMove(ctx, group); err == nil {
			logger.Info("canceled an interrupted move of a metadata replica")
		}
	case setRole:
		if err = m.cfg.Groups.SetRole(ctx, group, s.to, s.role); err == nil {
			logger.Info("changed the role of a metadata replica", "drive", s.to, "role", s.role.String())
		}
	default:
		err = m.cfg.Groups.MoveReplica(ctx, group, s.from, s.to)
		took := time.Since(begin).Round(time.Millisecond).String()
		if err == nil && s.priority == forSafety {
			logger.Info("a metadata replica was rebuilt", "from", s.from, "to", s.to, "why", s.reason, "took", took)
		} else if err == nil {
			logger.Info("a metadata replica was moved", "from", s.from, "to", s.to, "took", took)
		}
	}
	return err
}

// supervise cancels the step if its target stays unhealthy, or if it delays a repair.
func (r *run) supervise(drives *shardmove.DriveSet, next step, quarantined []id.Drive) {
	adds := r.action == move || r.role != replica.NoRole
	switch {
	case r.priority != forSafety && next.priority == forSafety && next.isChange():
		r.cancel(errPreempted)
	case adds && slices.Contains(quarantined, r.to):
		r.cancel(errTargetQuarantined)
	case !adds || drives.Alive(r.to) && drives.Disposition(r.to) == shardmove.Staying:
		r.healthyAt = time.Now()
	case time.Since(r.healthyAt) >= unhealthyTargetTimeout:
		r.cancel(errTargetOffline)
	}
}

// collectResults records the results of the steps that have ended.
func (m *Manager) collectResults(ctx context.Context) {
	for group, state := range m.groups {
		r := state.run
		if r == nil || len(r.result) == 0 {
			continue
		}
		state.run = nil
		switch err := <-r.result; {
		case err == nil:
			state.failures, state.lastError, m.countedAt = 0, nil, time.Time{}
			if m.done++; r.priority != forSafety && (r.action == move || r.role == replica.Voter) {
				m.moved++
			}
		case errors.Is(err, errPreempted):
		case kind.Is(err, kind.NotLeader): // the new leader takes over
			state.retryAt = time.Now().Add(busyInterval)
		default:
			state.failures++
			state.lastError, state.retryAt = err, time.Now().Add(wait.Backoff(state.failures, time.Second, retryInterval))
			jobs.Warn(ctx, fmt.Errorf("metadata group %d: %w", group, err))
		}
	}
}
