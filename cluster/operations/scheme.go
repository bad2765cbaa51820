package operations

import (
	"context"
	"fmt"
	"strings"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// SchemePlan describes the effect of changing the cluster's scheme.
type SchemePlan struct {
	// Changed is false if the cluster already uses the scheme and has the number of metadata
	// replicas that the scheme requires.
	Changed bool `json:"changed"`
	// Layout is the first layout version known to include the scheme. It is omitted in a dry run.
	Layout uint64        `json:"layout_version,omitempty"`
	Before SchemeOutlook `json:"before"`
	After  SchemeOutlook `json:"after"`
	// Weaker is set if the new scheme tolerates fewer failures. Such a change must be confirmed.
	Weaker bool `json:"weaker"`
	// Count is the number of objects or parts to re-encode, and Bytes is their size. WriteBytes is
	// the size of their new shards.
	Count      int64 `json:"count"`
	Bytes      int64 `json:"bytes"`
	WriteBytes int64 `json:"write_bytes"`
	// TemporaryBytes is the peak space occupied by old shards that are awaiting deletion.
	TemporaryBytes int64 `json:"temporary_bytes"`
	// EtaSeconds is the time that re-encoding takes at the rebalance rate limit.
	EtaSeconds int64    `json:"eta_seconds"`
	Warnings   []string `json:"warnings,omitempty"`
}

// minRedundantDrives is the number of drives that the metadata needs to tolerate a failure.
const minRedundantDrives = 3

// parseScheme parses a scheme such as "8+4". It ignores white space. It also accepts a space in
// place of the plus sign, because an unescaped plus sign in a query string decodes to a space.
func parseScheme(text string) (erasure.Scheme, error) {
	k, m, ok := strings.Cut(text, "+")
	if !ok {
		k, m, ok = strings.Cut(strings.TrimSpace(text), " ")
	}
	if ok {
		text = strings.TrimSpace(k) + "+" + strings.TrimSpace(m)
	}
	s, err := erasure.Parse(text)
	if err != nil {
		return s, reject(CodeInvalid, "%s", strings.TrimPrefix(err.Error(), "erasure: "))
	}
	return s, nil
}

// PlanScheme returns the effect that SetScheme would have, or the reason why it would be rejected.
func (o *Operator) PlanScheme(ctx context.Context, scheme string) (SchemePlan, error) {
	s, err := parseScheme(scheme)
	if err != nil {
		return SchemePlan{}, err
	}
	p, err := o.latestState(ctx)
	if err != nil {
		return SchemePlan{}, err
	}
	return o.planScheme(ctx, p, s)
}

// SetScheme changes the scheme for new data. Existing data is then re-encoded, and the number of
// metadata replicas is adjusted. A scheme that tolerates fewer failures requires allowWeaker.
func (o *Operator) SetScheme(ctx context.Context, scheme string, allowWeaker bool) (plan SchemePlan, err error) {
	s, err := parseScheme(scheme)
	if err != nil {
		return SchemePlan{}, err
	}
	_, err = o.applyChange(ctx, func(p *clusterState) (c Change, err error) {
		plan, err = o.planScheme(ctx, p, s)
		if plan.Layout = p.View.Version; err != nil || !plan.Changed {
			return c, err
		}
		if plan.Weaker && !allowWeaker {
			return c, reject(CodeLowerTolerance, "scheme %s tolerates fewer failures than %s, so the change must be confirmed", s, p.View.Scheme)
		}
		// The command is conditional, because a concurrent drain could leave too few drives.
		done, err := o.cfg.Metadata.Apply(ctx, meta.SystemGroup, &metapb.Command{NowMs: o.cfg.Now().UnixMilli(), Needs: uint32(release.SchemeChanges),
			Op: &metapb.Command_SetScheme{SetScheme: &metapb.SetScheme{K: uint32(s.K), M: uint32(s.M), IfVersion: p.View.Version}}})
		plan.Layout = done.GetLayoutVersion()
		return Change{Changed: true}, err
	})
	return plan, err
}

// SetFullWidth sets whether small objects use all data shards of the scheme. Enabling it re-encodes
// the existing small objects. Disabling it affects only new ones.
func (o *Operator) SetFullWidth(ctx context.Context, full bool) (Settings, error) {
	p, err := o.latestState(ctx)
	if err == nil {
		err = p.checkSchemeLevel()
	}
	if err != nil {
		return Settings{}, err
	}
	return o.updateSettings(ctx, func(s *metapb.Settings) { s.FullWidth = full })
}

func (cs *clusterState) checkSchemeLevel() error {
	if cs.View.Level < release.SchemeChanges {
		return reject(CodeUnsupported, "the scheme cannot be changed during an upgrade; run `holdfast admin upgrade finish` first")
	}
	return nil
}

func (o *Operator) planScheme(ctx context.Context, cs *clusterState, s erasure.Scheme) (SchemePlan, error) {
	if err := cs.checkSchemeLevel(); err != nil {
		return SchemePlan{}, err
	}
	if err := cs.checkSchemeFits(s); err != nil {
		return SchemePlan{}, err
	}
	if err := o.requireSchemeUsage(ctx, cs); err != nil {
		return SchemePlan{}, err
	}
	if cs.maxVoters() == 0 {
		return SchemePlan{}, kind.New(kind.Unavailable, "cannot determine the members of any metadata group")
	}
	next := cs.withScheme(s, 0)
	plan := SchemePlan{Before: cs.withScheme(cs.View.Scheme, cs.maxVoters()).outlook(), After: next.outlook()}
	plan.Changed = s != cs.View.Scheme || !cs.UsesRoles() && plan.After.Replicas != plan.Before.Replicas
	plan.Weaker = plan.Changed && (s.M < cs.View.Scheme.M || toleratesLess(&plan.After.MayFail, &plan.Before.MayFail))
	before, after := cs.usage.Pending(next.View.SchemePolicy())
	if plan.Changed && before.Count > 0 {
		if err := o.checkReencodingSpace(ctx, cs, next, &plan); err != nil {
			return SchemePlan{}, err
		}
	}
	plan.Count, plan.Bytes, plan.WriteBytes, plan.TemporaryBytes = before.Count, before.Bytes, after.Stored, before.Stored
	if rate := o.reencodingRate(next); rate > 0 && after.Stored > 0 {
		plan.EtaSeconds = (after.Stored + rate - 1) / rate
		waiting := (o.cfg.ReclaimAfter + reclaimMargin).Seconds() / float64(plan.EtaSeconds)
		plan.TemporaryBytes = int64(float64(before.Stored) * min(1, waiting))
	}
	plan.Warnings = cs.schemeWarnings(next, &plan)
	return plan, nil
}

// checkSchemeFits returns an error if the cluster has too few drives for the scheme, or if changing
// to it would stop writes.
func (cs *clusterState) checkSchemeFits(s erasure.Scheme) error {
	drives := len(cs.filterDrives(func(d *cluster.DriveView) bool { return !d.Metadata && cs.Disposition(d.ID) == shardmove.Staying }))
	if need := drivesNeeded(s); drives < need {
		return reject(CodeTooFewDrives, "scheme %s needs %d drives, but the cluster has %d; add %s first", s, need, drives, pluralize(need-drives, "drive"))
	}
	v := *cs.View
	v.Scheme = s
	if s != cs.View.Scheme && !v.CanWrite(v.Candidates()) {
		return reject(CodeTooFewDrives, "writes would fail with scheme %s, because too many drives are offline or full", s)
	}
	return nil
}

// drivesNeeded returns the number of data drives that a cluster needs if an operator has changed
// its scheme to s.
func drivesNeeded(s erasure.Scheme) int {
	if s.M == 0 {
		return s.Shards()
	}
	return max(s.Shards(), minRedundantDrives)
}

func (cs *clusterState) schemeWarnings(next *clusterState, plan *SchemePlan) (warnings []string) {
	s := next.View.Scheme
	if writable := len(cs.filterDrives(func(d *cluster.DriveView) bool { return cs.AcceptsShards(d.ID) })); writable < s.Shards() {
		warnings = append(warnings, fmt.Sprintf("re-encoding waits until %d drives are online and have free space; %d are now", s.Shards(), writable))
	} else if n := countUnreachableDrives(cs.View); n > 0 {
		warnings = append(warnings, fmt.Sprintf("some data is not re-encoded until the offline drives (%d) are back or marked as lost", n))
	}
	if cs.View.Settings.GetRebalancePaused() {
		warnings = append(warnings, "data movement is paused; to start, run `holdfast admin rebalance resume`")
	}
	if s.StoredBytes(plan.After.UsableFreeBytes) < plan.TemporaryBytes {
		warnings = append(warnings, "space is short, so re-encoding will pause while old shards wait to be deleted, and take longer")
	}
	if old := cs.View.Scheme; 0 < s.M && s.M < old.M {
		warnings = append(warnings, fmt.Sprintf("each object has %s instead of %d", pluralize(s.M, "parity shard"), old.M))
	}
	if s.M == 0 {
		return append(warnings, fmt.Sprintf("scheme %s has no parity, so the failure of any drive that holds data loses it", s))
	}
	return append(warnings, next.placementProblems(nil)...)
}
