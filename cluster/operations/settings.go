package operations

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// Settings holds the cluster-wide settings that an operator can change.
type Settings struct {
	Changed bool `json:"changed"`
	Paused  bool `json:"rebalance_paused"`
	// RebalanceRate limits the rate at which each node moves data, in bytes per second. If it is 0,
	// each node uses its default.
	RebalanceRate int64 `json:"rebalance_bytes_per_second"`
	// RepairAfterSeconds is how long a drive may be offline before it is marked as lost. If it is
	// 0, each node uses its default.
	RepairAfterSeconds int64 `json:"repair_after_seconds"`
	// RepairRate limits the rate at which each node rebuilds shards, in bytes per second. If it is
	// 0, there is no limit.
	RepairRate  int64 `json:"repair_bytes_per_second"`
	ScrubPaused bool  `json:"scrub_paused"`
	// ScrubRate limits the rate at which a scrub reads each drive, in bytes per second. If it is 0,
	// the rate depends on the amount of data and the scrub interval.
	ScrubRate int64 `json:"scrub_bytes_per_second"`
	// FullWidth is set if small objects use all data shards of the scheme.
	FullWidth bool `json:"full_width"`
}

const (
	// minRate is the lowest allowed rate limit, in bytes per second. It keeps an operator from
	// stalling all data movement by mistyping the unit. To stop data movement deliberately, use
	// PauseRebalance.
	minRate = 64 << 10
	// maxRate is the highest allowed rate limit, in bytes per second. It is far more than any node
	// can achieve.
	maxRate = 1 << 40
	// minRepairAfter is the shortest allowed repair delay. It gives a node enough time to restart.
	minRepairAfter = 10 * time.Second
	// maxRepairAfter is the longest allowed repair delay.
	maxRepairAfter = 365 * 24 * time.Hour
)

// PauseRebalance stops moving shards and replicas until ResumeRebalance is called. Repair is not
// affected.
func (o *Operator) PauseRebalance(ctx context.Context) (Settings, error) {
	return o.updateSettings(ctx, func(s *metapb.Settings) { s.RebalancePaused = true })
}

// ResumeRebalance resumes data movement and wakes the rebalancer on all nodes.
func (o *Operator) ResumeRebalance(ctx context.Context) (Settings, error) {
	s, err := o.updateSettings(ctx, func(s *metapb.Settings) { s.RebalancePaused = false })
	if err == nil {
		_ = o.TriggerRebalance(ctx) // best effort; nodes also poll the setting
	}
	return s, err
}

// SetRebalanceRate limits data movement on each node to rate bytes per second. A rate of 0 restores
// the default.
func (o *Operator) SetRebalanceRate(ctx context.Context, rate int64) (Settings, error) {
	if rate != 0 && (rate < minRate || rate > maxRate) {
		return Settings{}, reject(CodeInvalid, "the rate is out of range: use %d to %d bytes per second, or 0 for the default; to stop data movement, pause it", minRate, int64(maxRate))
	}
	return o.updateSettings(ctx, func(s *metapb.Settings) { s.RebalanceBytesPerSecond = uint64(rate) })
}

// SetRepairRate limits the rebuilding of shards on each node to rate bytes per second. A rate of 0
// removes the limit.
func (o *Operator) SetRepairRate(ctx context.Context, rate int64) (Settings, error) {
	if rate != 0 && (rate < minRate || rate > maxRate) {
		return Settings{}, reject(CodeInvalid, "the rate is out of range: use %d to %d bytes per second, or the default for no limit", minRate, int64(maxRate))
	}
	p, err := o.latestState(ctx)
	if err != nil {
		return Settings{}, err
	}
	if rate != 0 && p.View.Level < release.SharedRepair {
		return Settings{}, reject(CodeUnsupported, "the repair rate cannot be limited during an upgrade; run `holdfast admin upgrade finish` first")
	}
	return o.updateSettings(ctx, func(s *metapb.Settings) { s.RepairBytesPerSecond = uint64(rate) })
}

// SetRepairAfter sets how long a drive may be offline before it is marked as lost. A duration of 0
// restores the default.
func (o *Operator) SetRepairAfter(ctx context.Context, d time.Duration) (Settings, error) {
	if d != 0 && (d < minRepairAfter || d > maxRepairAfter) {
		return Settings{}, reject(CodeInvalid, "the duration is out of range: use %s to %s, or 0 for the default", minRepairAfter, maxRepairAfter)
	}
	return o.updateSettings(ctx, func(s *metapb.Settings) { s.RepairAfterMs = d.Milliseconds() })
}

// SetScrubPaused pauses or resumes the scrubs on all nodes. A pause lasts across restarts.
func (o *Operator) SetScrubPaused(ctx context.Context, paused bool) (Settings, error) {
	return o.updateScrubSettings(ctx, func(s *metapb.Settings) { s.ScrubPaused = paused })
}

// SetScrubRate limits scrubs to rate bytes per second on each drive. A rate of 0 restores the
// default.
func (o *Operator) SetScrubRate(ctx context.Context, rate int64) (Settings, error) {
	if rate != 0 && (rate < minRate || rate > maxRate) {
		return Settings{}, reject(CodeInvalid, "the rate is out of range: use %d to %d bytes per second, or the default", minRate, int64(maxRate))
	}
	return o.updateScrubSettings(ctx, func(s *metapb.Settings) { s.ScrubBytesPerSecond = uint64(rate) })
}

func (o *Operator) updateScrubSettings(ctx context.Context, edit func(*metapb.Settings)) (Settings, error) {
	p, err := o.latestState(ctx)
	if err != nil {
		return Settings{}, err
	}
	if p.View.Level < release.DrivePasses {
		return Settings{}, reject(CodeUnsupported, "the scrub settings cannot be changed during an upgrade; run `holdfast admin upgrade finish` first")
	}
	return o.updateSettings(ctx, edit)
}

// updateSettings modifies the cluster settings with the edit function, and retries if the layout
// changes concurrently.
func (o *Operator) updateSettings(ctx context.Context, edit func(*metapb.Settings)) (Settings, error) {
	for try := 1; ; try++ {
		a, err := o.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{}}})
		if err != nil {
			return Settings{}, err
		}
		old := a.GetLayout().GetSettings()
		if old == nil {
			old = &metapb.Settings{}
		}
		next := proto.CloneOf(old)
		edit(next)
		out := Settings{Changed: !proto.Equal(old, next), Paused: next.RebalancePaused, RebalanceRate: int64(next.RebalanceBytesPerSecond), RepairAfterSeconds: next.RepairAfterMs / 1000}
		out.RepairRate, out.ScrubPaused, out.ScrubRate = int64(next.RepairBytesPerSecond), next.ScrubPaused, int64(next.ScrubBytesPerSecond)
		out.FullWidth = next.FullWidth
		if !out.Changed {
			return out, nil
		}
		_, err = o.cfg.Metadata.Apply(ctx, meta.SystemGroup, &metapb.Command{NowMs: o.cfg.Now().UnixMilli(),
			Op: &metapb.Command_PutSettings{PutSettings: &metapb.PutSettings{Settings: next, IfVersion: a.GetLayout().GetVersion()}}})
		if kind.Is(err, kind.Conflict) && try < maxAttempts {
			continue
		}
		if err == nil {
			o.awaitLayoutChange(ctx)
		}
		return out, asRejection(err)
	}
}

// TriggerRebalance makes all nodes immediately scan for data that needs to be moved.
func (o *Operator) TriggerRebalance(ctx context.Context) error {
	_, err := o.runOnStorageNodes(ctx, methodKick, emptyMessage{}, o.triggerLocalRebalance)
	return err
}

func (o *Operator) triggerLocalRebalance() error {
	if o.cfg.Rebalance != nil {
		o.cfg.Rebalance.Wake()
	}
	return nil
}

// StartResult lists the nodes that started a task and the nodes that failed to start it.
type StartResult struct {
	Nodes  []string `json:"nodes"`            // node names
	Failed []string `json:"failed,omitempty"` // node names, each with its error
	Paused bool     `json:"paused,omitempty"` // the task waits until an operator resumes it
}

// scrubRequest holds the options for a scrub. Releases that do not support deep scrubs ignore these
// options.
type scrubRequest struct {
	Deep bool `json:"deep,omitempty"`
}

// StartScrub makes all nodes read and verify every shard, and check that the shards are consistent
// with each other. A deep scrub also reads every object, except those that are encrypted with a
// client's key.
func (o *Operator) StartScrub(ctx context.Context, deep bool) (StartResult, error) {
	request := scrubRequest{Deep: deep}
	result, err := o.runOnStorageNodes(ctx, methodScrub, request, func() error { return o.startLocalScrub(request) })
	result.Paused = o.cfg.Layout.View().Settings.GetScrubPaused()
	return result, err
}

func (o *Operator) startLocalScrub(request scrubRequest) error {
	if r := o.cfg.Repair; r != nil {
		r.Scrub(request.Deep)
	}
	return nil
}

// runOnStorageNodes invokes an RPC method on every node that has drives in use. On the local node,
// it calls runLocal instead. It returns an error only if the call fails on all nodes.
func (o *Operator) runOnStorageNodes(ctx context.Context, method string, request any, runLocal func() error) (StartResult, error) {
	p := o.cachedState(ctx)
	var out StartResult
	for _, r := range callNodes(ctx, o, p.activeStorageNodes(), method, request, func() (emptyMessage, error) { return emptyMessage{}, runLocal() }) {
		if r.Err != nil {
			out.Failed = append(out.Failed, displayName(r.Peer)+": "+r.Err.Error())
		} else {
			out.Nodes = append(out.Nodes, displayName(r.Peer))
		}
	}
	if len(out.Nodes) == 0 {
		return out, kind.New(kind.Unavailable, "the request failed on all nodes: %v", out.Failed)
	}
	return out, nil
}
