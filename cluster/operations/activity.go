package operations

import (
	"cmp"
	"context"
	"maps"
	"slices"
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
	// Operations and Nodes break the requests down by operation and by node. Both are sorted by
	// name. Operations omits the requests served by nodes that run older releases.
	Operations []ActivitySeries `json:"operations"`
	Nodes      []ActivitySeries `json:"nodes"`
}

// ActivitySeries holds the request counts for one operation or one node.
type ActivitySeries struct {
	Name   string           `json:"name"`
	Total  telemetry.Counts `json:"total"`
	Points []int64          `json:"points"` // number of requests in each of Activity.Points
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

// nodeHistory is the request history of one node.
type nodeHistory struct {
	name    string
	samples []telemetry.Sample
}

// Activity returns the combined request history of all nodes that respond.
func (o *Operator) Activity(ctx context.Context) Activity {
	histories := []nodeHistory{{o.cfg.Node.String()[:shortIDLen], o.localHistory()}}
	nodes := o.cfg.Layout.View().Nodes
	if i := slices.IndexFunc(nodes, func(n cluster.NodeView) bool { return n.ID == o.cfg.Node }); i >= 0 {
		histories[0].name = cmp.Or(nodes[i].Name, histories[0].name)
	}
	var missing []string
	for _, r := range callNodes[[]telemetry.Sample](ctx, o, o.otherLiveNodes(), methodHistory, emptyMessage{}, nil) {
		if r.Err != nil {
			missing = append(missing, r.Peer.Name)
		} else {
			histories = append(histories, nodeHistory{displayName(r.Peer), r.Value})
		}
	}
	a := combineHistories(histories)
	a.Missing = slices.Sorted(slices.Values(missing))
	return a
}

// combineHistories adds up the samples with equal timestamps. It does not modify them, because the
// local samples share memory with the node's history.
func combineHistories(histories []nodeHistory) Activity {
	sums := map[int64]*telemetry.Sample{}
	for _, h := range histories {
		for i := range h.samples {
			s := &h.samples[i]
			if sums[s.At.Unix()] == nil {
				sums[s.At.Unix()] = &telemetry.Sample{At: s.At, Latency: make([]int64, len(s.Latency))}
			}
			sums[s.At.Unix()].Add(s)
		}
	}
	a := Activity{IntervalSeconds: int(telemetry.SampleInterval / time.Second), Points: []ActivityPoint{}}
	times := slices.Sorted(maps.Keys(sums))
	for _, at := range times {
		s := sums[at]
		a.Points = append(a.Points, ActivityPoint{s.At, s.Requests, s.Rejected, s.Failed, s.Received, s.Sent, s.Quantile(0.5), s.Quantile(0.99)})
	}
	operations, nodes := seriesSet{}, seriesSet{}
	for _, h := range histories {
		for i := range h.samples {
			s := &h.samples[i]
			point, _ := slices.BinarySearch(times, s.At.Unix())
			nodes.add(h.name, point, len(times), telemetry.Counts{Requests: s.Requests, Rejected: s.Rejected, Failed: s.Failed})
			for name, counts := range s.Operations {
				operations.add(name, point, len(times), counts)
			}
		}
	}
	a.Operations, a.Nodes = operations.sorted(), nodes.sorted()
	return a
}

// seriesSet holds series by name.
type seriesSet map[string]*ActivitySeries

// add adds c to the named series at the index point. If the series does not exist, add creates it
// with the given length.
func (set seriesSet) add(name string, point, length int, c telemetry.Counts) {
	s := set[name]
	if s == nil {
		s = &ActivitySeries{Name: name, Points: make([]int64, length)}
		set[name] = s
	}
	s.Points[point] += c.Requests
	s.Total.Requests += c.Requests
	s.Total.Rejected += c.Rejected
	s.Total.Failed += c.Failed
}

func (set seriesSet) sorted() []ActivitySeries {
	list := make([]ActivitySeries, 0, len(set))
	for _, name := range slices.Sorted(maps.Keys(set)) {
		list = append(list, *set[name])
	}
	return list
}

func (o *Operator) localHistory() []telemetry.Sample {
	if o.cfg.History == nil {
		return nil
	}
	return o.cfg.History()
}
