package admin

import (
	"cmp"
	"context"
	"math"
	"net/url"
	"time"

	"holdfast/cluster/diagnostics"
	"holdfast/cluster/operations"
	"holdfast/internal/kind"
)

// Diagnostics runs speed tests and collects support bundles. It is implemented by
// *diagnostics.Node.
type Diagnostics interface {
	RunStep(ctx context.Context, run string, step diagnostics.Step, o diagnostics.Options) (diagnostics.Report, error)
	Members() []diagnostics.Member
	Collect(ctx context.Context, nodeID string, profileTime time.Duration) (diagnostics.NodeFiles, error)
}

func diagnosticsCalls(d Diagnostics) map[string]call {
	return map[string]call{
		// A speed test modifies nothing, but is logged as a mutating call because it slows down
		// client requests.
		"POST speedtest": mutatingCall([]string{"run", "step", "milliseconds", "size", "concurrency"}, func(ctx context.Context, q url.Values) (any, error) {
			duration, durationErr := millisecondsParam(q)
			size, sizeErr := nonNegativeParam(q, "size")
			concurrency, concurrencyErr := nonNegativeParam(q, "concurrency")
			if err := cmp.Or(durationErr, sizeErr, concurrencyErr); err != nil {
				return nil, err
			}
			options := diagnostics.Options{Duration: duration, ObjectSize: size, Concurrency: int(min(concurrency, math.MaxInt32))}
			report, err := d.RunStep(ctx, q.Get("run"), diagnostics.Step(q.Get("step")), options)
			if kind.Is(err, kind.Conflict) {
				return nil, &operations.RejectedError{Code: operations.CodeConflict, Reason: err.Error()}
			}
			return report, err
		}),
		// If no node is specified, the response lists the nodes from which a bundle can be fetched.
		"GET bundle": {params: []string{"node", "milliseconds"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			if !q.Has("node") {
				return map[string]any{"nodes": d.Members()}, nil
			}
			profileTime, err := millisecondsParam(q)
			if err != nil {
				return nil, err
			}
			return d.Collect(ctx, q.Get("node"), profileTime)
		}},
	}
}

func millisecondsParam(q url.Values) (time.Duration, error) {
	n, err := nonNegativeParam(q, "milliseconds")
	return time.Duration(min(n, math.MaxInt32)) * time.Millisecond, err
}
