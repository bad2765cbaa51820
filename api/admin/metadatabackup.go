package admin

import (
	"context"
	"net/http"
	"net/url"

	"holdfast/cluster/metabackup"
)

// Backups starts metadata backups. It is implemented by *metabackup.Job.
type Backups interface {
	Start(ctx context.Context) (metabackup.Request, error)
}

// backupCall returns the endpoint that starts a metadata backup. The status shows its progress.
func backupCall(b Backups) call {
	c := mutatingCall(nil, func(ctx context.Context, _ url.Values) (any, error) { return b.Start(ctx) })
	c.status = http.StatusAccepted
	return c
}
