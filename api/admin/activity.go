package admin

import (
	"context"
	"net/url"

	"holdfast/cluster/operate"
)

// Activity reports recent client activity. It is implemented by *operate.Operator.
type Activity interface {
	Activity(ctx context.Context) operate.Activity
}

func activityCalls(a Activity) map[string]call {
	return map[string]call{
		"GET activity": {handle: func(ctx context.Context, _ url.Values) (any, error) { return a.Activity(ctx), nil }},
	}
}
