package admin

import (
	"context"

	"holdfast/cluster/operations"
	"holdfast/identity/policy"
)

// StatusOperator reports the state of the cluster and finishes upgrades.
type StatusOperator interface {
	Status(ctx context.Context) operations.Status
	UpgradeStatus(ctx context.Context) operations.Upgrade
	FinishUpgrade(ctx context.Context) (operations.FinishResult, error)
}

func statusRoutes() []*route { return []*route{GetStatus.route, GetUpgrade.route, FinishUpgrade.route} }

// GetStatus returns the nodes, drives, metadata groups, redundancy and running tasks.
var GetStatus = declare("GET status", policy.AdminServerInfo, func(ctx context.Context, c *call, _ None) (operations.Status, error) {
	return c.cfg.Operator.Status(ctx), nil
})

// GetUpgrade returns the versions of the nodes and the next step of an upgrade.
var GetUpgrade = declare("GET upgrade", policy.AdminServerInfo, func(ctx context.Context, c *call, _ None) (operations.Upgrade, error) {
	return c.cfg.Operator.UpgradeStatus(ctx), nil
})

// FinishUpgrade raises the cluster's protocol level.
var FinishUpgrade = declare("POST upgrade/finish", policy.AdminServerUpdate, func(ctx context.Context, c *call, _ None) (operations.FinishResult, error) {
	return c.cfg.Operator.FinishUpgrade(ctx)
})

// GetActivity returns the requests, bytes, errors and latency of the last hour.
var GetActivity = declare("GET activity", policy.AdminServerInfo, func(ctx context.Context, c *call, _ None) (operations.Activity, error) {
	return c.cfg.Activity.Activity(ctx), nil
})
