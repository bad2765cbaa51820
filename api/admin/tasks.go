package admin

import (
	"context"
	"time"

	"holdfast/cluster/operations"
	"holdfast/identity/policy"
)

// TaskOperator starts, pauses and throttles the background tasks.
type TaskOperator interface {
	PauseRebalance(ctx context.Context) (operations.Settings, error)
	ResumeRebalance(ctx context.Context) (operations.Settings, error)
	TriggerRebalance(ctx context.Context) error
	SetRebalanceRate(ctx context.Context, bytesPerSecond int64) (operations.Settings, error)
	SetRepairRate(ctx context.Context, bytesPerSecond int64) (operations.Settings, error)
	SetRepairAfter(ctx context.Context, d time.Duration) (operations.Settings, error)
	StartScrub(ctx context.Context, deep bool) (operations.StartResult, error)
	SetScrubRate(ctx context.Context, bytesPerSecond int64) (operations.Settings, error)
	SetScrubPaused(ctx context.Context, paused bool) (operations.Settings, error)
}

// Rate is the request of the endpoints that throttle a task.
type Rate struct {
	BytesPerSecond int64 `query:"bytes_per_second,required"`
}

// RepairDelay is the request of SetRepairAfter.
type RepairDelay struct {
	Seconds int64 `query:"seconds,required"`
}

// ScrubOptions is the request of StartScrub.
type ScrubOptions struct {
	Deep bool `query:"deep"`
}

// StartedScrub is the response of StartScrub.
type StartedScrub struct {
	Scrub string `json:"scrub"`
	operations.StartResult
}

// maxSeconds limits RepairDelay.Seconds, so that the conversion to time.Duration cannot overflow.
const maxSeconds = 1 << 33

func taskRoutes() []*route {
	return []*route{
		PauseRebalance.route, ResumeRebalance.route, KickRebalance.route, SetRebalanceRate.route, SetRepairRate.route, SetRepairAfter.route,
		StartScrub.route, SetScrubRate.route, PauseScrub.route, ResumeScrub.route,
	}
}

// PauseRebalance pauses data movement.
var PauseRebalance = declare("POST rebalance/pause", policy.AdminRebalance, func(ctx context.Context, c *call, _ None) (operations.Settings, error) {
	return c.cfg.Operator.PauseRebalance(ctx)
})

// ResumeRebalance resumes data movement.
var ResumeRebalance = declare("POST rebalance/resume", policy.AdminRebalance, func(ctx context.Context, c *call, _ None) (operations.Settings, error) {
	return c.cfg.Operator.ResumeRebalance(ctx)
})

// KickRebalance makes the nodes check immediately for data to move.
var KickRebalance = declare("POST rebalance/kick", policy.AdminRebalance, func(ctx context.Context, c *call, _ None) (map[string]bool, error) {
	return map[string]bool{"kicked": true}, c.cfg.Operator.TriggerRebalance(ctx)
})

// SetRebalanceRate limits data movement per node. 0 selects the default.
var SetRebalanceRate = declare("POST rebalance/rate", policy.AdminRebalance, func(ctx context.Context, c *call, r Rate) (operations.Settings, error) {
	return c.cfg.Operator.SetRebalanceRate(ctx, r.BytesPerSecond)
})

// SetRepairRate limits repairs per node. 0 removes the limit.
var SetRepairRate = declare("POST repair/rate", policy.AdminHeal, func(ctx context.Context, c *call, r Rate) (operations.Settings, error) {
	return c.cfg.Operator.SetRepairRate(ctx, r.BytesPerSecond)
})

// SetRepairAfter sets how long a drive may be offline before its data is rebuilt. 0 selects the
// default.
var SetRepairAfter = declare("POST repair/after", policy.AdminHeal, func(ctx context.Context, c *call, r RepairDelay) (operations.Settings, error) {
	return c.cfg.Operator.SetRepairAfter(ctx, time.Duration(min(r.Seconds, maxSeconds))*time.Second)
})

// StartScrub starts to verify and compare all shards. A deep scrub also reads all objects.
var StartScrub = declare("POST scrub", policy.AdminHeal, func(ctx context.Context, c *call, r ScrubOptions) (StartedScrub, error) {
	started, err := c.cfg.Operator.StartScrub(ctx, r.Deep)
	return StartedScrub{"under way", started}, err
}, asynchronous)

// SetScrubRate limits scrubs per drive. 0 selects the default.
var SetScrubRate = declare("POST scrub/rate", policy.AdminHeal, func(ctx context.Context, c *call, r Rate) (operations.Settings, error) {
	return c.cfg.Operator.SetScrubRate(ctx, r.BytesPerSecond)
})

// PauseScrub pauses all scrubs.
var PauseScrub = declare("POST scrub/pause", policy.AdminHeal, func(ctx context.Context, c *call, _ None) (operations.Settings, error) {
	return c.cfg.Operator.SetScrubPaused(ctx, true)
})

// ResumeScrub resumes the scrubs.
var ResumeScrub = declare("POST scrub/resume", policy.AdminHeal, func(ctx context.Context, c *call, _ None) (operations.Settings, error) {
	return c.cfg.Operator.SetScrubPaused(ctx, false)
})
