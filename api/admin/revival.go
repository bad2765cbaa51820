package admin

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"holdfast/cluster/revive"
	"holdfast/identity/policy"
)

// Confirmation is the request of Revive and AcknowledgeRecoveries.
type Confirmation struct {
	Code string `query:"code"` // from FindLosses or from the status
}

func revivalRoutes() []*route { return []*route{FindLosses.route, Revive.route} }

// FindLosses returns the metadata groups that have lost their quorum, and a confirmation code.
var FindLosses = declare("GET metadata", policy.AdminReviveMetadata, func(ctx context.Context, c *call, _ None) (*revive.LossReport, error) {
	return c.cfg.Revival.FindLosses(ctx)
}, slow)

// Revive recovers the metadata groups that have lost their quorum.
var Revive = declare("POST metadata/revive", policy.AdminReviveMetadata, func(ctx context.Context, c *call, r Confirmation) (*revive.LossReport, error) {
	return c.cfg.Revival.Revive(ctx, r.Code)
})

// Recoveries completes recoveries of the metadata. It is implemented by *operations.Operator.
type Recoveries interface {
	AcknowledgeRecoveries(ctx context.Context, code string) (int, error)
	EraseKeptReplicas(ctx context.Context, drive, code string) (int, error)
}

// Erasure is the request of EraseKeptReplicas.
type Erasure struct {
	Drive string `query:"drive,required"`
	Code  string `query:"code,required"` // from the status
}

// Affected is the response of AcknowledgeRecoveries and EraseKeptReplicas.
type Affected struct {
	Count int `json:"count"`
}

// AcknowledgeRecoveries resumes the deletions that recoveries have paused.
var AcknowledgeRecoveries = declare("POST metadata/acknowledge", policy.AdminReviveMetadata, func(ctx context.Context, c *call, r Confirmation) (Affected, error) {
	n, err := c.cfg.Recoveries.AcknowledgeRecoveries(ctx, r.Code)
	return Affected{n}, err
})

// EraseKeptReplicas erases the metadata of other histories from a drive.
var EraseKeptReplicas = declare("POST metadata/erase", policy.AdminReviveMetadata, func(ctx context.Context, c *call, r Erasure) (Affected, error) {
	n, err := c.cfg.Recoveries.EraseKeptReplicas(ctx, r.Drive, r.Code)
	return Affected{n}, err
})

// IsRecoveryRequest reports whether r is addressed to an endpoint that works even while the
// metadata is unavailable.
func IsRecoveryRequest(r *http.Request) bool {
	path := strings.TrimPrefix(r.URL.Path, Prefix)
	return slices.ContainsFunc(revivalRoutes(), func(r *route) bool { return strings.HasSuffix(r.name, " "+path) })
}
