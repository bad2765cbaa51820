package admin

import (
	"context"
	"net/url"

	"holdfast/cluster/operations"
)

// Activity reports recent client activity. It is implemented by *operations.Operator.
type Activity interface {
	Activity(ctx context.Context) operations.Activity
}

func activityCalls(a Activity) map[string]call {
	return map[string]call{
		"GET activity": {handle: func(ctx context.Context, _ url.Values) (any, error) { return a.Activity(ctx), nil }},
	}
}
