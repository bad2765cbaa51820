package admin

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"holdfast/cluster/revive"
	"holdfast/identity/policy"
)

// Confirmation is the request of Revive.
type Confirmation struct {
	Code string `query:"code"` // from FindLosses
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

// IsRecoveryRequest reports whether r is addressed to an endpoint that works even while the
// metadata is unavailable.
func IsRecoveryRequest(r *http.Request) bool {
	path := strings.TrimPrefix(r.URL.Path, Prefix)
	return slices.ContainsFunc(revivalRoutes(), func(r *route) bool { return strings.HasSuffix(r.name, " "+path) })
}
