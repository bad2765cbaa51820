package rebalance

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"

	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

const (
	// surveyInterval is how often a group is surveyed while the cluster is unchanged. These surveys are
	// needed because a write uses a substitute drive when the selected drive is slow.
	surveyInterval = 24 * time.Hour
	// minRetryInterval and maxRetryInterval limit the backoff while work remains. maxRetryInterval also
	// replaces surveyInterval while a drive is being emptied, because a write that began earlier may
	// still store a shard on it.
	minRetryInterval, maxRetryInterval = 10 * time.Second, 10 * time.Minute
	// restFactor is the minimum pause before a survey is repeated, as a multiple of its duration.
	restFactor = 9
	// pendingCheckInterval is how often a group that has changed is checked for data with another
	// scheme. Such data can appear at any time, because a write keeps the scheme that it started with.
	pendingCheckInterval = 10 * time.Second
	// saveInterval is how often a scan saves its position.
	saveInterval = time.Minute
	// lostSpeedup raises the scan rate while drives are lost, so that repair does not wait for the scan.
	lostSpeedup = 10
)

// scanPosition is stored as the document "scan-GROUP" in the system group's `repair` collection. The
// cursors are the last data IDs that an unfinished survey and an unfinished pass of work have handled.
type scanPosition struct {
	Lost     string `json:"lost,omitempty"` // the lost drives that the survey is looking for
	Surveyed []byte `json:"surveyed,omitempty"`
	Worked   []byte `json:"worked,omitempty"`
}

// groupScan is the task for one group. It alternates between a survey of all records, which is quick
// and writes no shard, and a pass that carries out the steps.
type groupScan struct {
	r     *Rebalancer
	group uint32

	store    jobs.Position[scanPosition]
	position scanPosition
	savedAt  time.Time
	stored   bool // the stored position is not empty

	last               *survey // nil before the first survey
	next               phase
	failures           int       // consecutive surveys after which no progress was made
	retryAt            time.Time // when the survey is repeated if work remains
	surveyErr, workErr error     // why the last survey and the last pass failed

	checkAt time.Time // when the totals by scheme are queried next
	applied uint64    // the group's applied index at that query
}

// phase is the next thing that a scan does if the cluster does not change.
type phase int

const (
	idle phase = iota
	surveying
	workingOnUrgent
	workingOnAll
)

func newGroupScan(r *Rebalancer, group uint32) *groupScan {
	return &groupScan{r: r, group: group, store: jobs.Position[scanPosition]{Metadata: r.cfg.Metadata, Collection: "repair", Name: fmt.Sprint("scan-", group)}}
}

// step runs the survey or pass that is due, if any.
func (s *groupScan) step(ctx context.Context) error {
	state, pause := s.r.state.Load(), wait.NextTick(s.r.cfg.pollInterval)
	switch {
	case s.next == surveying && s.r.cfg.Now().Before(s.retryAt):
	case s.next == surveying, s.isSurveyDue(ctx, state):
		s.surveyErr, pause = asFailure(s.survey(ctx, state)), 0
	case s.next != idle && s.r.paused():
		return jobs.ErrPaused
	case s.next != idle && (state.stable || s.last.settled):
		s.workErr, pause = asFailure(s.work(ctx)), 0
	}
	if !s.r.leads(s.group) {
		return jobs.ErrDone
	}
	// The task keeps failing until an attempt succeeds. It has its own backoff, because it must still
	// notice changes.
	jobs.RunAgainIn(ctx, pause)
	return cmp.Or(s.surveyErr, s.workErr)
}

// asFailure returns err, or nil if it is only an interruption.
func asFailure(err error) error {
	if isInterruption(err) {
		return nil
	}
	return err
}

// acquire waits for a semaphore that the scans of other groups hold. The wait does not count as a stall.
func acquire(ctx context.Context, s *semaphore.Weighted, weight int64) error {
	for {
		limited, cancel := context.WithTimeout(ctx, maxRetryInterval)
		err := s.Acquire(limited, weight)
		if cancel(); err == nil || ctx.Err() != nil {
			return err
		}
		jobs.Advance(ctx, 0)
	}
}

// isSurveyDue reports whether the last survey is out of date.
func (s *groupScan) isSurveyDue(ctx context.Context, state *clusterState) bool {
	last, now := s.last, s.r.cfg.Now()
	switch {
	case last == nil:
		return state.stable || len(state.lost) > 0
	case state.hasLostSince(last.state):
		return true
	case s.next != idle && s.mustLookForLostShards():
		return true
	case !state.stable:
		return false
	case s.next != idle && !s.r.paused() && (last.settled || last.isLong()): // a cluster that keeps changing must not prevent all work
		return false
	case last.stale || state.key != last.state.key || state.kicks != last.state.kicks:
		return true
	case s.next != idle || now.Before(last.finished.Add(restFactor*last.took)):
		return false
	case last.unfinished > 0:
		return !now.Before(s.retryAt) && !s.r.cfg.Repairs.IsBusy(s.group)
	case state.emptying && now.Sub(last.finished) >= maxRetryInterval:
		return true
	}
	return now.Sub(last.finished) >= surveyInterval || (last.pending == 0 || !now.Before(s.retryAt)) && s.hasPendingChanged(ctx)
}

// mustLookForLostShards reports whether a survey must interrupt other work, which can be slow or paused.
// A late write can store a shard on a lost drive, and a blocked rebuild can become possible.
func (s *groupScan) mustLookForLostShards() bool {
	last := s.last
	return len(last.state.lost) > 0 && s.r.cfg.Now().Sub(last.finished) >= max(maxRetryInterval, restFactor*last.took) &&
		!s.r.cfg.Repairs.IsBusy(s.group)
}

// hasPendingChanged reports whether the group's totals show a different amount of data to re-encode than
// the last survey found. It does not query a group that has not changed.
func (s *groupScan) hasPendingChanged(ctx context.Context) bool {
	r := s.r
	_, applied := r.cfg.LeaderState(s.group)
	if r.cfg.Now().Before(s.checkAt) || applied != 0 && applied == s.applied || r.driveSets.Current().View.Level < release.SchemeChanges {
		return false
	}
	s.checkAt = r.cfg.Now().Add(pendingCheckInterval)
	usage, err := shardmove.QueryGroupSchemeUsage(ctx, r.cfg.Metadata, s.group)
	if err != nil {
		jobs.Warn(ctx, err)
		return false
	}
	s.applied = applied
	pending, _ := usage.Pending(r.policy())
	return usage.Counted && pending.Count != s.last.pending
}

// backOff delays the next survey, unless the cluster changes.
func (s *groupScan) backOff() {
	s.failures++
	s.retryAt = s.r.cfg.Now().Add(wait.Backoff(s.failures, minRetryInterval, maxRetryInterval))
}

// eachPage calls fn with the data of each page of records after *cursor. It advances the cursor, and
// resets it at the end of the group. speedup is a factor for the scan rate.
func (s *groupScan) eachPage(ctx context.Context, cursor *[]byte, speedup int, fn func([]fanout.Ref) error) error {
	r := s.r
	s.savedAt = r.cfg.Now()
	scan := shardmove.NewDataScan(id.Drive{}).StartingAfter(*cursor)
	err := shardmove.EachPage(ctx, r.cfg.Metadata, s.group, scan, func(page []*metapb.DataRecord) error {
		if !r.leads(s.group) {
			return errNotLeader
		}
		refs := make([]fanout.Ref, 0, len(page))
		for _, rec := range page {
			ref, err := shardmove.RefFromRecord(rec)
			if err != nil {
				r.cfg.Logger.Error("a data record is corrupt", "group", s.group, "error", err)
				continue
			}
			refs = append(refs, ref)
		}
		if err := fn(refs); err != nil {
			return err
		}
		if *cursor = page[len(page)-1].DataId; r.cfg.Now().Sub(s.savedAt) >= saveInterval {
			s.save(ctx)
		}
		return r.scanRate.WaitN(ctx, (len(page)+speedup-1)/speedup)
	})
	if err == nil {
		if *cursor = nil; s.stored {
			s.save(ctx)
		}
	}
	return err
}

// positionTimeout limits the wait for the system group, without which a scan can still proceed.
const positionTimeout = 5 * time.Second

func (s *groupScan) save(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, positionTimeout)
	defer cancel()
	s.store.Save(ctx, s.position)
	s.savedAt, s.stored = s.r.cfg.Now(), s.position.Surveyed != nil || s.position.Worked != nil
}

// load restores the saved position. Without one, the scan starts at the beginning.
func (s *groupScan) load(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, positionTimeout)
	defer cancel()
	var err error
	s.position, err = s.store.Load(limited)
	s.stored = s.position.Surveyed != nil || s.position.Worked != nil
	jobs.Warn(ctx, err)
}
