package rebalance

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/release"
	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

const (
	// pendingCheckInterval is how often a group that has changed is checked for pending data. Such
	// data can appear at any time, because a write keeps the scheme that it started with.
	pendingCheckInterval = 10 * time.Second
	// countDelay is the pause between the commands that count the existing records of a group.
	countDelay = 20 * time.Millisecond
)

// reencodeState is the state of re-encoding in a group that this node leads.
type reencodeState struct {
	counted  bool
	policy   erasure.Policy // the policy of the last check
	applied  uint64         // applied index at which the group had no pending data, or 0
	checkAt  time.Time
	pending  bool                  // the last check found pending data
	key      shardmove.Fingerprint // the cluster state during the last scan
	failures int                   // consecutive scans that left data behind
}

func (r *Rebalancer) policy() erasure.Policy { return r.driveSets.Current().View.SchemePolicy() }

// reencodeLoop re-encodes data whose scheme does not match the policy, one group at a time.
func (r *Rebalancer) reencodeLoop(ctx context.Context) {
	states := map[uint32]*reencodeState{}
	debounce := shardmove.Debouncer{}
	for wait.Sleep(ctx, wait.NextTick(r.cfg.pollInterval)) == nil {
		if r.driveSets.Current().View.Level < release.SchemeChanges {
			continue
		}
		led := r.ledGroups()
		maps.DeleteFunc(states, func(g uint32, _ *reencodeState) bool { return !slices.Contains(led, g) })
		for _, g := range led {
			if states[g] == nil {
				states[g] = &reencodeState{}
			}
			if s := states[g]; !s.counted {
				s.counted = r.countRecords(ctx, g) == nil
			}
		}
		key, stable := r.pollDebouncer(&debounce)
		for _, g := range led {
			if s := states[g]; stable && s.counted && !r.paused() && r.leads(g) {
				r.reencodeIfDue(ctx, g, s, key)
			}
		}
	}
}

// countRecords backfills a group's per-scheme totals with the records that were stored before the
// group started maintaining those totals.
func (r *Rebalancer) countRecords(ctx context.Context, group uint32) error {
	if usage, err := shardmove.QueryGroupSchemeUsage(ctx, r.cfg.Metadata, group); err != nil || usage.Counted {
		return err
	}
	for r.leads(group) {
		res, err := r.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: r.cfg.Now().UnixMilli(), Needs: uint32(release.SchemeChanges),
			Op: &metapb.Command_CountData{CountData: &metapb.CountData{}}})
		if err != nil || res.Counted {
			return err
		}
		if err := wait.Sleep(ctx, countDelay); err != nil {
			return err
		}
	}
	return errNotLeader
}

// reencodeIfDue checks a group for pending data and re-encodes it. If some data remains pending, it
// retries with backoff. The backoff is reset when the drives or the policy change.
func (r *Rebalancer) reencodeIfDue(ctx context.Context, group uint32, s *reencodeState, key shardmove.Fingerprint) {
	policy := r.policy()
	_, applied := r.cfg.LeaderState(group)
	if policy != s.policy || s.pending && key != s.key {
		s.failures = 0
	} else if r.cfg.Now().Before(s.checkAt) || applied != 0 && applied == s.applied {
		return
	}
	s.policy, s.key, s.applied, s.checkAt = policy, key, 0, r.cfg.Now().Add(pendingCheckInterval)
	usage, err := shardmove.QueryGroupSchemeUsage(ctx, r.cfg.Metadata, group)
	if err != nil {
		return
	}
	pending, _ := usage.Pending(policy)
	if s.pending = pending.Count > 0; !s.pending {
		s.applied, s.failures, s.counted = applied, 0, usage.Counted
		r.setReencodeResult(group, reencodeResult{})
		return
	}
	result, err := r.reencodeGroup(ctx, group, policy, usage)
	r.setReencodeResult(group, result)
	if result.done > 0 {
		s.failures = 0
		r.cfg.Logger.Info("re-encoded data", "group", group, "scheme", policy.Scheme.String(), "count", result.done, "waiting", result.waiting, "failed", result.failed)
	}
	switch {
	case errors.Is(err, errLayoutChanged) || err == nil && result.done > 0 && result.waiting+result.failed == 0:
		s.checkAt = time.Time{}
	default:
		if err != nil && ctx.Err() == nil {
			r.cfg.Logger.Debug("cannot scan a group for data to re-encode; will retry", "group", group, "error", err)
		}
		s.failures++
		s.checkAt = r.cfg.Now().Add(wait.Backoff(s.failures, minRetryInterval, maxRetryInterval))
	}
}

func (r *Rebalancer) setReencodeResult(group uint32, result reencodeResult) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reencodeResults[group] = result
	if result.done > 0 {
		r.reencoded[group] = true
	}
}
