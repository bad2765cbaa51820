package operations

import (
	"context"
	"slices"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/wait"
)

// Availability reports whether enough drives are online to read all data, and to write new data. A
// full drive counts as online.
type Availability struct {
	Reads, Writes bool
	// NeedsMinIOFiles is set if Reads does not cover some data, which is in this node's MinIO files.
	NeedsMinIOFiles bool
}

// DataAvailability returns the availability of evenly spread data according to this node's View. It
// sends no requests, and does not cover the metadata.
func (o *Operator) DataAvailability() Availability {
	cs := &clusterState{DriveSet: shardmove.NewDriveSet(withStandaloneNode(o.cfg.Layout.View()))}
	return Availability{Reads: cs.readTolerance(driveDomain, false) >= 0, Writes: cs.hasWriteQuorum()}
}

func (cs *clusterState) hasWriteQuorum() bool {
	return cs.View.CanWrite(cs.Candidates(func(d id.Drive) bool { return cs.Disposition(d) == shardmove.Staying && cs.Alive(d) }))
}

// stopCheck holds the last result of AvailabilityAfterStop.
type stopCheck struct {
	mu      sync.Mutex
	started time.Time
	result  Availability
}

const (
	// minStopCheckInterval limits the rate of checks, which anonymous clients can request.
	minStopCheckInterval = 500 * time.Millisecond
	stopCheckTimeout     = 2 * nodeTimeout
)

// AvailabilityAfterStop returns the availability that the stored data and the metadata would have
// if this node stopped. It queries all nodes after it is called, and counts those that do not
// respond as stopped too. Concurrent calls share the queries.
func (o *Operator) AvailabilityAfterStop(ctx context.Context) Availability {
	called, c := time.Now(), &o.stopCheck
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.started.After(called) {
		return c.result
	}
	if wait.Sleep(ctx, minStopCheckInterval-time.Since(c.started)) != nil {
		return Availability{}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopCheckTimeout)
	defer cancel()
	c.started = time.Now()
	c.result = o.checkStop(ctx)
	return c.result
}

func (o *Operator) checkStop(ctx context.Context) Availability {
	cs := o.cachedState(ctx)
	if slices.ContainsFunc(cs.View.Links, func(l cluster.LinkView) bool { return l.Relay == o.cfg.Node }) {
		return Availability{} // the nodes at the ends of the link may have no other relay
	}
	reports := o.collectReports(ctx, cs)
	cs.usage = o.querySchemeUsage(ctx, cs.View.Level)
	data := cs.inspectData(reports)
	shapes, known := data.shapes, data.damage
	if known.queued { // the shard that awaits repair may be on another node
		known.shards = max(known.shards, 1)
	}
	after, stopped := *cs.View, map[id.Drive]bool{}
	after.Drives = slices.Clone(after.Drives)
	for i := range after.Drives {
		d := &after.Drives[i]
		d.Alive = d.Alive && !d.Local && !slices.ContainsFunc(reports, func(r nodeReport) bool { return r.node.ID == d.Node && r.err != nil })
		stopped[d.ID] = !d.Alive
	}
	cs.DriveSet = shardmove.NewDriveSet(&after)
	metadata := cs.checkQuorumsSurvive(stopped) == nil
	return Availability{
		Reads:           metadata && !data.unbounded && cs.weakest(shapes, driveDomain, nil, known) >= 0,
		Writes:          metadata && cs.hasWriteQuorum(),
		NeedsMinIOFiles: o.dependsOnMinIOFiles(ctx, cs.nodeDrives(o.cfg.Node)...),
	}
}
