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
	Losses(ctx context.Context) (*revive.Losses, error)
	Revive(ctx context.Context, code string) (*revive.Losses, error)
}

func revivalCalls(r Revival) map[string]call {
	return map[string]call{
		"GET " + metadataCall: {do: func(ctx context.Context, _ url.Values) (any, error) { return r.Losses(ctx) }},
		"POST " + reviveCall: change([]string{"code"}, func(ctx context.Context, q url.Values) (any, error) {
			return r.Revive(ctx, q.Get("code"))
		}),
	}
}

const (
	metadataCall = "metadata"
	reviveCall   = "metadata/revive"
)

// IsRecoveryRequest reports whether r is for one of the calls that work while the metadata is
// unavailable.
func Early(r *http.Request) bool {
	what := strings.TrimPrefix(r.URL.Path, Prefix)
	return what == metadataCall || what == reviveCall
}
