package operations

import (
	"context"
	"slices"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/internal/telemetry"
)

// Activity summarizes the client requests of the last hour across all nodes.
type Activity struct {
	IntervalSeconds int `json:"interval_seconds"`
	// Points lists the intervals, oldest first. It does not cover the time before the nodes
	// started.
	Points  []ActivityPoint `json:"points"`
	Missing []string        `json:"missing,omitempty"` // names of nodes that did not respond
}

// ActivityPoint holds the request totals for one interval.
type ActivityPoint struct {
	At       time.Time `json:"at"` // end of the interval
	Requests int64     `json:"requests"`
	Rejected int64     `json:"rejected"` // status 4xx
	Failed   int64     `json:"failed"`   // status 5xx
	Received int64     `json:"received_bytes"`
	Sent     int64     `json:"sent_bytes"`
	// Median and P99 are request latency percentiles in seconds.
	Median float64 `json:"median_seconds"`
	P99    float64 `json:"p99_seconds"`
}

// Activity returns the combined request history of all nodes that respond.
func (o *Operator) Activity(ctx context.Context) Activity {
	a := Activity{IntervalSeconds: int(telemetry.SampleInterval / time.Second), Points: []ActivityPoint{}}
	sums := map[int64]*telemetry.Sample{}
	add := func(samples []telemetry.Sample) {
		for i := range samples {
			at := samples[i].At.Unix()
			if sums[at] == nil {
				sums[at] = &samples[i]
			} else {
				sums[at].Add(&samples[i])
			}
		}
	}
	add(o.localHistory())
	var mu sync.Mutex
	forEachNode(ctx, o.otherLiveNodes(), func(ctx context.Context, _ int, n *cluster.NodeView) {
		samples, err := callNode[[]telemetry.Sample](ctx, o, n, methodHistory, emptyMessage{})
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			a.Missing = append(a.Missing, n.Name)
			return
		}
		add(samples)
	})
	for _, s := range sums {
		a.Points = append(a.Points, ActivityPoint{s.At, s.Requests, s.Rejected, s.Failed, s.Received, s.Sent, s.Quantile(0.5), s.Quantile(0.99)})
	}
	slices.SortFunc(a.Points, func(x, y ActivityPoint) int { return x.At.Compare(y.At) })
	slices.Sort(a.Missing)
	return a
}

func (o *Operator) localHistory() []telemetry.Sample {
	if o.cfg.History == nil {
		return nil
	}
	return o.cfg.History()
}
