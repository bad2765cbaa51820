package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/meta/raftgroup"
	"holdfast/node"
	"holdfast/object"
)

const (
	// shardedSize is the size of the smallest object that is not stored inline.
	shardedSize = 8<<10 + 1
	// A round has one request per objectsPerRequest objects of the smallest store, up to maxRequests.
	objectsPerRequest, maxRequests = 4, 1000
	// rounds is the number of rounds of which the median is reported.
	rounds         = 3
	clusterWriters = 16
	// maxPutAttempts limits the retries of a write that times out on an overloaded machine.
	maxPutAttempts = 5
	// shardsPerScrubStep is the number of tiny shards that a drive verifies in one step.
	shardsPerScrubStep = 1024
	// The cost of an idle cluster is measured over idleSample, up to maxIdleSamples times.
	idleSample, maxIdleSamples = 2 * time.Second, 10
)

// shape is the number of nodes in a cluster, and the number of data drives on each.
type shape struct{ nodes, drives int }

func (s shape) String() string { return fmt.Sprintf("%dx%d", s.nodes, s.drives) }

// cost holds CPU time in µs, allocated memory in KiB, and the number of file system calls.
type cost [3]float64

func costUnits() [3]string { return [3]string{"µs of CPU", "KiB allocated", "file calls"} }

// clusterBenchmark measures a cluster at one object count.
type clusterBenchmark struct {
	*cluster
	objects, requests int
	idle              cost // per second
	results           []result
}

// runCluster fills a new cluster to each of the object counts, and prints the costs at each. It
// returns an error if the cost of a request or step grows by more than maxGrowth.
func runCluster(ctx context.Context, parent string, s shape, firstPort int, objectCounts []int) (err error) {
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, s.String()+"-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c, err := newCluster(dir, s, firstPort)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.shutDown()) }()
	if err := c.start(ctx); err != nil {
		return err
	}
	if err := c.front().Engine.CreateBucket(ctx, object.CreateBucketRequest{Name: bucket, Region: "us-east-1"}); err != nil {
		return err
	}
	// Without this setting, small objects get fewer shards than the large objects that they stand for.
	if _, err := c.front().Operator.SetFullWidth(ctx, true); err != nil {
		return err
	}
	scheme, have := c.front().Scheme, 0
	var t table
	for _, objects := range objectCounts {
		b := &clusterBenchmark{cluster: c, objects: objects, requests: min(maxRequests, objectCounts[0]/objectsPerRequest)}
		began, cpu := time.Now(), selfCPU()
		if err := forEachParallel(ctx, clusterWriters, objects-have, func(n int) error { return b.put(ctx, objectKey(have+n), shardedSize) }); err != nil {
			return fmt.Errorf("fill: %w", err)
		}
		filled := fillStats{objects - have, time.Since(began), selfCPU() - cpu}
		err := b.runSteps(ctx)
		t.addColumn(objects, filled, b.results)
		fmt.Printf("%s drives, scheme %s\n\n%s\n", s, scheme, t.String())
		if have = objects; err != nil {
			return err
		}
	}
	if err := t.checkGrowth(); err != nil {
		return err
	}
	fmt.Printf("No cost per request or step grew by more than %g times.\n", maxGrowth)
	return nil
}

func (b *clusterBenchmark) runSteps(ctx context.Context) error {
	for _, s := range []struct {
		name string
		do   func(context.Context) error
	}{{"start", b.measureStart}, {"scrub", b.measureScrub}, {"requests", b.measureRequests}, {"return", b.measureReturn}} {
		fmt.Fprintf(os.Stderr, "%s %d objects: %s\n", time.Now().Format(time.TimeOnly), b.objects, s.name)
		if err := errors.Join(b.measureIdle(ctx), s.do(ctx)); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	b.recordCost("idle second", false, b.idle)
	return nil
}

func (b *clusterBenchmark) record(name, unit string, value float64) {
	b.results = append(b.results, result{name: name, unit: unit, value: value})
}

// recordCost records the median of samples. If bounded is true, the cost must not grow with the
// size of the store.
func (b *clusterBenchmark) recordCost(name string, bounded bool, samples ...cost) {
	for i, unit := range costUnits() {
		var values []float64
		for _, s := range samples {
			values = append(values, s[i])
		}
		slices.Sort(values)
		b.results = append(b.results, result{name, unit, values[len(values)/2], bounded})
	}
}

func (b *clusterBenchmark) totalCost() cost {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return cost{float64(selfCPU().Microseconds()), float64(m.TotalAlloc) / (1 << 10), float64(b.fileCalls.Load())}
}

// measure returns the cost per operation of run, which performs the given number of operations. It
// subtracts the cost that the cluster has when it is idle for the same time.
func (b *clusterBenchmark) measure(operations float64, run func() error) (c cost, err error) {
	runtime.GC() // otherwise a collection of the large heap would fall into some measurements only
	from, began := b.totalCost(), time.Now()
	if err := run(); err != nil {
		return c, err
	}
	c, seconds := b.totalCost(), time.Since(began).Seconds()
	for i := range c {
		c[i] = max(0, c[i]-from[i]-b.idle[i]*seconds) / operations
	}
	return c, nil
}

// measureIdle waits until the cluster's background work has stopped declining, and sets b.idle.
func (b *clusterBenchmark) measureIdle(ctx context.Context) error {
	b.idle = cost{math.Inf(1), math.Inf(1), math.Inf(1)}
	for sample, steady := 0, 0; sample < maxIdleSamples && steady < 2; sample++ {
		from, began := b.totalCost(), time.Now()
		if err := wait.Sleep(ctx, idleSample); err != nil {
			return err
		}
		rate := b.totalCost()
		for i := range rate {
			rate[i] = (rate[i] - from[i]) / time.Since(began).Seconds()
		}
		if steady++; math.Abs(rate[0]-b.idle[0]) > rate[0]/4 {
			steady = 0
		}
		for i := range rate {
			b.idle[i] = min(b.idle[i], rate[i])
		}
	}
	return nil
}

func (b *clusterBenchmark) put(ctx context.Context, key string, size int) (err error) {
	for range maxPutAttempts {
		_, err = b.front().Engine.Put(ctx, object.PutRequest{Bucket: bucket, Key: key, Body: bytes.NewReader(keyContent(key, size)), Size: int64(size)})
		if !kind.Is(err, kind.Timeout) && !kind.Is(err, kind.Unavailable) {
			break
		}
		fmt.Fprintln(os.Stderr, "write failed:", err)
	}
	return err
}

// keyContent returns the content of an object, which starts with its key.
func keyContent(key string, size int) []byte {
	content := make([]byte, size)
	copy(content, key)
	return content
}

func (b *clusterBenchmark) get(ctx context.Context, key string) error {
	r, err := b.front().Engine.Get(ctx, object.GetRequest{Bucket: bucket, Key: key})
	if err != nil {
		return err
	}
	defer r.Close()
	var got bytes.Buffer
	if _, err := r.WriteTo(ctx, &got); err != nil {
		return err
	}
	if !bytes.Equal(got.Bytes(), keyContent(key, shardedSize)) {
		return fmt.Errorf("%s: content mismatch", key)
	}
	return nil
}

// measureRequests reads random objects, deletes them, and writes them again. A deletion includes
// the removal of the shards.
func (b *clusterBenchmark) measureRequests(ctx context.Context) error {
	samples := map[string][]cost{}
	for range rounds {
		chosen := rand.Perm(b.objects)[:b.requests]
		each := func(request func(key string) error) error {
			return forEachParallel(ctx, clients, len(chosen), func(n int) error { return request(objectKey(chosen[n])) })
		}
		// Allow for a few orphans of writes that were retried.
		remaining := int64((b.objects - b.requests*95/100) * (b.front().Scheme.K + b.front().Scheme.M))
		for _, op := range []struct {
			name string
			run  func() error
		}{
			{"GET", func() error { return each(func(key string) error { return b.get(ctx, key) }) }},
			{"deletion", func() error {
				if err := each(func(key string) error {
					_, err := b.front().Engine.Delete(ctx, object.DeleteRequest{Bucket: bucket, Key: key})
					return err
				}); err != nil {
					return err
				}
				return waitUntil(ctx, "the removal of the shards", 200*time.Millisecond, func() bool { return b.shards() <= remaining })
			}},
			{"PUT", func() error { return each(func(key string) error { return b.put(ctx, key, shardedSize) }) }},
		} {
			c, err := b.measure(float64(b.requests), op.run)
			if err != nil {
				return fmt.Errorf("%s: %w", op.name, err)
			}
			samples[op.name] = append(samples[op.name], c)
		}
	}
	for _, name := range []string{"GET", "PUT", "deletion"} {
		b.recordCost(name, true, samples[name]...)
	}
	return nil
}

// measureScrub scrubs the drives of the first node. It must follow a restart, so that the shard
// index is in tables at every size, and not in a memtable.
func (b *clusterBenchmark) measureScrub(ctx context.Context) (err error) {
	var shards int64
	for _, d := range b.nodes[0].LocalDrives.All() {
		shards += d.Status().Shards
	}
	var samples [rounds]cost
	for i := range samples {
		if samples[i], err = b.measure(float64(shards)/shardsPerScrubStep, func() error { return b.nodes[0].scrub(ctx) }); err != nil {
			return err
		}
	}
	b.recordCost("scrub step", true, samples[:]...)
	return nil
}

// scrub runs one pass over each of the node's drives, without a rate limit.
func (n *clusterNode) scrub(ctx context.Context) error {
	for _, d := range n.LocalDrives.All() {
		scrubber, ok := d.(node.Scrubber)
		if !ok {
			return fmt.Errorf("drive %s cannot be scrubbed", d.Status().Path)
		}
		for step := (node.ScrubStep{}); !step.Complete; {
			var err error
			if step, err = scrubber.ScrubStep(ctx, node.ScrubRequest{Pass: step.Pass, BytesPerSecond: math.MaxInt64}); err != nil {
				return err
			}
			if len(step.Corrupt) > 0 {
				return fmt.Errorf("drive %s has %d corrupt shards", d.Status().Path, len(step.Corrupt))
			}
			if err := wait.Sleep(ctx, step.Wait); err != nil {
				return err
			}
		}
	}
	return nil
}

// recordReplicas records the average numbers of replicas in a group, and returns the number of
// voters.
func (b *clusterBenchmark) recordReplicas(ctx context.Context) float64 {
	members := map[uint32][]raftgroup.MemberStatus{}
	for _, n := range b.nodes {
		for _, g := range n.Groups.Status(ctx).Groups {
			if g.Group != meta.SystemGroup && len(g.Members) > 0 { // only the leader reports members
				members[g.Group] = g.Members
			}
		}
	}
	groups := float64(len(members))
	var voters, standbys, reading float64
	for _, n := range b.nodes {
		local := n.Groups.Status(ctx).Drives
		for _, group := range members {
			var localVoters, localStandbys float64
			for _, m := range group {
				switch {
				case !slices.ContainsFunc(local, func(d raftgroup.DriveStatus) bool { return d.Drive == m.Drive }):
				case m.Voter:
					localVoters++
				default:
					localStandbys++
				}
			}
			voters, standbys = voters+localVoters, standbys+localStandbys
			if localVoters == 0 {
				reading += localStandbys
			}
		}
	}
	b.record("voters", "per group", voters/groups)
	b.record("standbys", "per group", standbys/groups)
	b.record("standbys on nodes without a voter", "per group", reading/groups)
	return voters / groups
}

// measureStart stops the cluster, records the sizes of its files, and starts it again.
func (b *clusterBenchmark) measureStart(ctx context.Context) error {
	for _, n := range b.nodes {
		if err := n.scrub(ctx); err != nil { // stores the digests, which are part of the shard index
			return err
		}
	}
	voters := b.recordReplicas(ctx)
	if err := b.shutDown(); err != nil {
		return err
	}
	var metadata, data storedSizes
	for _, n := range b.nodes {
		err := metadata.add(ctx, n.cfg.Metadata[0])
		for _, path := range n.cfg.Data {
			err = errors.Join(err, data.add(ctx, path))
		}
		if err != nil {
			return err
		}
	}
	b.record("shards", "total", float64(data.shards))
	b.record("segments", "most on one drive", float64(data.maxSegments))
	b.record("metadata replica", "bytes per object", metadata.replicaBytes/voters/float64(b.objects))
	b.record("shard index", "bytes per shard", data.shardIndexBytes/float64(data.shards))
	b.record("table indexes on metadata drives", "% of the tables", 100*float64(metadata.indexBytes)/float64(metadata.tableBytes))
	b.record("table indexes on data drives", "% of the tables", 100*float64(data.indexBytes)/float64(data.tableBytes))
	c, err := b.measure(1, func() error { return b.start(ctx) })
	b.recordCost("start of all nodes", false, c)
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	b.record("heap of all nodes after the start", "MiB", float64(m.HeapAlloc)/(1<<20))
	return err
}

// measureReturn measures the start of a node that has missed a round of writes of inline objects,
// until redundancy is full again. The cost includes the other nodes' idle work during that time.
func (b *clusterBenchmark) measureReturn(ctx context.Context) error {
	if err := b.nodes[0].shutDown(); err != nil {
		return err
	}
	if err := forEachParallel(ctx, clients, b.requests, func(n int) error { return b.put(ctx, extraKey(n), 1) }); err != nil {
		return err
	}
	// Subtract nothing, because the idle rate was measured with all nodes running, and may still
	// include the cleanup after the requests.
	whole := clusterBenchmark{cluster: b.cluster}
	c, err := whole.measure(1, func() error { return b.start(ctx) })
	b.recordCost("return of a node", false, c)
	return err
}
