package admin

import (
	"context"
	"time"

	"holdfast/cluster/metabackup"
	"holdfast/identity/policy"
)

// Backups starts metadata backups and manages holds. It is implemented by *metabackup.Job.
type Backups interface {
	Start(ctx context.Context) (metabackup.Request, error)
	BeginHold(ctx context.Context, id string, d time.Duration) (metabackup.Hold, error)
	ConfirmHold(ctx context.Context, id string) (metabackup.Hold, error)
	CheckHold(ctx context.Context, id string) (metabackup.Hold, error)
	EndHold(ctx context.Context, id string)
	RestoreHold(ctx context.Context, id string) (metabackup.Hold, error)
}

// NewHold is the request of BeginHold.
type NewHold struct {
	ID      string        `query:"id,required"`
	Expires time.Duration `query:"expires,required"`
}

// HoldID identifies a hold.
type HoldID struct {
	ID string `query:"id,required"`
}

// StartBackup starts a metadata backup. The status reports its progress.
var StartBackup = declare("POST metadata/backup", policy.AdminHeal, func(ctx context.Context, c *call, _ None) (metabackup.Request, error) {
	return c.cfg.Backups.Start(ctx)
}, asynchronous)

// BeginHold pauses the deletion and movement of shards, and starts a metadata backup. The ID must be unique.
var BeginHold = declare("POST backup/hold/begin", policy.AdminHeal, func(ctx context.Context, c *call, r NewHold) (metabackup.Hold, error) {
	return c.cfg.Backups.BeginHold(ctx, r.ID, r.Expires)
})

// ConfirmHold marks a hold as ready for copying, once its metadata backup is complete.
var ConfirmHold = declare("POST backup/hold/confirm", policy.AdminHeal, func(ctx context.Context, c *call, r HoldID) (metabackup.Hold, error) {
	return c.cfg.Backups.ConfirmHold(ctx, r.ID)
})

// CheckHold fails unless all drives have kept a hold until now. The part of the ID before its last dot suffices.
var CheckHold = declare("GET backup/hold", policy.AdminServerInfo, func(ctx context.Context, c *call, r HoldID) (metabackup.Hold, error) {
	return c.cfg.Backups.CheckHold(ctx, r.ID)
}, slow)

// EndHold ends a hold without checking it. The part of the ID before its last dot suffices.
var EndHold = declare("POST backup/hold/end", policy.AdminHeal, func(ctx context.Context, c *call, r HoldID) (None, error) {
	c.cfg.Backups.EndHold(ctx, r.ID)
	return None{}, nil
})

// RestoreHold returns the metadata to the start of an interrupted hold when the nodes restart. All drives are offline until then.
var RestoreHold = declare("POST backup/hold/restore", policy.AdminReviveMetadata, func(ctx context.Context, c *call, r HoldID) (metabackup.Hold, error) {
	return c.cfg.Backups.RestoreHold(ctx, r.ID)
})
