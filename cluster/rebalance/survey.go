package rebalance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holdfast/cluster/planner"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// longSurvey is the duration above which a survey is too expensive to repeat after every change.
const longSurvey = 10 * time.Second

// survey is the result of planning every record of a group.
type survey struct {
	state    *clusterState // at the start
	settled  bool          // the cluster was stable when the survey became due
	partial  bool          // the survey was resumed, so it covers only some records
	stale    bool          // the survey is partial, or the cluster changed during it
	finished time.Time
	took     time.Duration
	// repairStalled is set if an earlier survey has queued the rebuilds, and repair is not busy
	// with them. Those that remain may never succeed, so drains no longer wait for them.
	repairStalled bool

	steps, urgent int64 // data IDs that can be moved or re-encoded, and those of them that are urgent
	unfinished    int64 // data IDs that may make progress without a change of the cluster
	pending       int64 // data IDs that do not have the policy's scheme
	unplaceable   int64 // data IDs on lost drives whose shards no drive can receive

	// The remaining fields are guarded by Rebalancer.mu once the survey has been published.
	counts
	failed    int64 // failed re-encodings in the last pass
	lastError error
}

func (v *survey) isLong() bool { return v.took >= longSurvey }

// survey plans every record of the group, queues the rebuilds, and decides what the scan does next.
func (s *groupScan) survey(ctx context.Context, state *clusterState) error {
	r := s.r
	if s.last == nil && s.position.Surveyed == nil {
		s.load(ctx)
	}
	if s.last != nil && (state.key != s.last.state.key || state.kicks != s.last.state.kicks || state.hasLostSince(s.last.state)) {
		s.failures = 0
	}
	if lost := fmt.Sprint(state.lost); s.position.Lost != lost {
		s.position.Lost, s.position.Surveyed = lost, nil
	}
	v := &survey{state: state, settled: state.stable, partial: s.position.Surveyed != nil, counts: newCounts()}
	v.repairStalled = s.failures > 0 && !r.cfg.Repairs.IsBusy(s.group)
	s.next, s.retryAt = surveying, time.Time{}
	if err := s.fillSurvey(ctx, v); err != nil {
		if !isInterruption(err) {
			s.retryAt = r.cfg.Now().Add(minRetryInterval)
		}
		return fmt.Errorf("survey group %d: %w", s.group, err)
	}
	v.stale = v.partial || r.state.Load().key != state.key
	r.cfg.Repairs.SetUnplaceable(s.group, v.unplaceable)
	if s.last = v; v.steps == 0 {
		s.workErr = nil
	}
	r.publish(s.group, v)
	switch s.backOff(); {
	case v.urgent > 0 && v.urgent < v.steps:
		s.next = workingOnUrgent
	case v.steps > 0 || v.partial:
		s.next = workingOnAll
	default:
		s.next = idle
	}
	return nil
}

func (s *groupScan) fillSurvey(ctx context.Context, v *survey) error {
	r := s.r
	// Survey one group at a time, so that work can start early. Lost shards are the exception: repair
	// needs those of all groups together, to rebuild them in the order of the disks.
	speedup := lostSpeedup
	if len(v.state.lost) == 0 {
		if err := acquire(ctx, r.surveyTurn, 1); err != nil {
			return err
		}
		defer r.surveyTurn.Release(1)
		speedup, v.state = 1, r.state.Load()
		if len(v.state.lost) > 0 {
			return errDriveLost
		}
	}
	began := r.cfg.Now()
	err := s.eachPage(ctx, &s.position.Surveyed, speedup, func(page []fanout.Ref) error {
		if r.state.Load().hasLostSince(v.state) {
			return errDriveLost
		}
		drives, cluster := r.driveSets.Current(), r.space.snapshot()
		var rebuilds [][]byte
		for _, ref := range page {
			step := cluster.Next(ref)
			if r.waitsForStandbys(s.group, &step) {
				step.Action, step.Reason = planner.Blocked, planner.Offline
			}
			if v.add(drives, ref, &step) {
				rebuilds = append(rebuilds, ref.Data[:])
			}
		}
		return r.cfg.Repairs.Queue(ctx, s.group, rebuilds)
	})
	v.finished, v.took = r.cfg.Now(), r.cfg.Now().Sub(began)
	return err
}

// add counts a data ID and its next step. It reports whether the data has to be queued for repair.
//
// Data is not queued if no drive can receive the rebuilt shard. Reading it would achieve nothing and
// delay other repairs. Unreadable data is queued, so that repair reports it.
func (v *survey) add(drives *shardmove.DriveSet, ref fanout.Ref, step *planner.Step) (repair bool) {
	if v.counts.add(drives, ref, step); step.Pending {
		v.pending++
	}
	isLost := func(d id.Drive) bool { return drives.Disposition(d) == shardmove.Lost }
	switch {
	case step.Action == planner.Nothing:
		return false
	case step.Action == planner.Rebuild:
		if v.unfinished++; v.repairStalled && step.Drain != nil {
			v.steps, v.urgent = v.steps+1, v.urgent+1
		}
		return true
	case isWork(step), step.Reason == planner.Reclaiming:
		if v.unfinished, v.steps = v.unfinished+1, v.steps+1; step.Urgent {
			v.urgent++
		}
	case step.Reason == planner.NoSpace, step.Reason == planner.Offline: // a hung drive recovers without notice
		v.unfinished++
	case step.Reason == planner.Unreadable && len(step.Misplaced) > 0: // a drain may only lack space
		v.unfinished++
	}
	if !slices.ContainsFunc(ref.Drives, isLost) {
		return false
	}
	if online := slices.DeleteFunc(slices.Clone(ref.Drives), func(d id.Drive) bool { return !drives.Alive(d) }); len(online) < ref.Layout.K {
		return true
	}
	v.unplaceable++
	return false
}

func isWork(step *planner.Step) bool {
	return step.Action == planner.Move || step.Action == planner.Reencode
}
