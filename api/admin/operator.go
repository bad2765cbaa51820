package admin

import (
	"context"
	"time"

	"holdfast/cluster/operations"
)

// StatusReader reports the status of the cluster.
type StatusReader interface {
	Status(ctx context.Context) operations.Status
}

// Drives adds and removes drives.
type Drives interface {
	AddDrive(ctx context.Context, node, path string) (operations.Change, error)
	RemoveDrive(ctx context.Context, name string, force bool) (operations.Change, error)
	RemoveDriveWithDataLoss(ctx context.Context, name, cluster string) (operations.Change, error)
}

// Planner previews the effect of a change without applying it.
type Planner interface {
	Locate(ctx context.Context, node, path string) (operations.Location, error)
	PlanDrain(ctx context.Context, drive, node string) (operations.DrainPlan, error)
}

// Nodes removes nodes from the cluster.
type Nodes interface {
	RemoveNode(ctx context.Context, name string, force bool) (operations.Change, error)
	RemoveNodeWithDataLoss(ctx context.Context, name, cluster string) (operations.Change, error)
}

// Drainer starts moving all data off a drive or node.
type Drainer interface {
	DrainDrive(ctx context.Context, name string) (operations.Change, error)
	DrainNode(ctx context.Context, name string) (operations.Change, error)
}

// Undrainer cancels the drain of a drive or node.
type Undrainer interface {
	UndrainDrive(ctx context.Context, name string) (operations.Change, error)
	UndrainNode(ctx context.Context, name string) (operations.Change, error)
}

// Pauser pauses and resumes rebalancing.
type Pauser interface {
	PauseRebalance(ctx context.Context) (operations.Settings, error)
	ResumeRebalance(ctx context.Context) (operations.Settings, error)
}

// SettingsUpdater changes cluster settings.
type SettingsUpdater interface {
	SetRebalanceRate(ctx context.Context, bytesPerSecond int64) (operations.Settings, error)
	SetRepairRate(ctx context.Context, bytesPerSecond int64) (operations.Settings, error)
	SetRepairAfter(ctx context.Context, d time.Duration) (operations.Settings, error)
}

// SchemeChanger changes how data is erasure coded.
type SchemeChanger interface {
	PlanScheme(ctx context.Context, scheme string) (operations.SchemePlan, error)
	SetScheme(ctx context.Context, scheme string, allowWeaker bool) (operations.SchemePlan, error)
	SetFullWidth(ctx context.Context, full bool) (operations.Settings, error)
}

// TaskStarter starts background tasks on demand, and controls the pace of the scrub.
type TaskStarter interface {
	TriggerRebalance(ctx context.Context) error
	SetScrubRate(ctx context.Context, bytesPerSecond int64) (operations.Settings, error)
	SetScrubPaused(ctx context.Context, paused bool) (operations.Settings, error)
	StartScrub(ctx context.Context, deep bool) (operations.StartResult, error)
}

// Upgrader reports the progress of an upgrade and finalizes the upgrade.
type Upgrader interface {
	UpgradeStatus(ctx context.Context) operations.Upgrade
	FinishUpgrade(ctx context.Context) (operations.FinishResult, error)
}

// Operator combines all cluster operations. It is implemented by *operations.Operator.
type Operator interface {
	StatusReader
	Drives
	Planner
	Nodes
	Drainer
	Undrainer
	Pauser
	SettingsUpdater
	SchemeChanger
	TaskStarter
	Upgrader
}

var _ Operator = (*operations.Operator)(nil)
