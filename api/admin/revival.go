package admin

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"holdfast/cluster/revive"
)

// Revival recovers metadata groups that have lost their quorum. It is implemented by
// *revive.Reviver.
type Revival interface {
	FindLosses(ctx context.Context) (*revive.LossReport, error)
	Revive(ctx context.Context, confirmationCode string) (*revive.LossReport, error)
}

func revivalCalls(r Revival) map[string]call {
	return map[string]call{
		"GET " + metadataCall: {handle: func(ctx context.Context, _ url.Values) (any, error) { return r.FindLosses(ctx) }},
		"POST " + reviveCall: mutatingCall([]string{"code"}, func(ctx context.Context, q url.Values) (any, error) {
			return r.Revive(ctx, q.Get("code"))
		}),
	}
}

const (
	metadataCall = "metadata"
	reviveCall   = "metadata/revive"
)

// IsRecoveryRequest reports whether r is addressed to an endpoint that works even while the
// metadata is unavailable.
func IsRecoveryRequest(r *http.Request) bool {
	route := strings.TrimPrefix(r.URL.Path, Prefix)
	return route == metadataCall || route == reviveCall
}
