package diagnostics

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster"
	"holdfast/internal/quantity"
	"holdfast/internal/wait"
)

const (
	// maxNodeBytes and maxNodeObjects limit the amount of data that one node writes, which also
	// limits the cleanup time.
	maxNodeBytes, maxNodeObjects = 2 << 30, 1024
	// spareSpaceDivisor limits the test to a quarter of any file system's spare space.
	spareSpaceDivisor = 4
	// deleteConcurrency is the number of parallel deletes. It is high enough to delete
	// maxNodeObjects objects in a few seconds, even if a drive hangs.
	deleteConcurrency = 128
)

type objectsRequest struct {
	Options
	MaxObjects int `json:"max_objects"`
}

// objectBudget returns the total size of the objects that a test may write, and the drive that sets
// the limit. Spare space is the free space beyond twice the reserve. The budget is safe even if all
// shards go to one file system and every parity shard is a full copy.
func objectBudget(v *cluster.View) (budget int64, fullest *cluster.DriveView) {
	for i := range v.Drives {
		d := &v.Drives[i]
		if !isInUse(d) || !d.Alive || d.Metadata || d.Status.ReadOnly { // receives no shards
			continue
		}
		spare := max(0, d.Status.FreeBytes-2*d.Status.ReserveBytes)
		if limit := spare / spareSpaceDivisor / int64(1+v.Scheme.M); fullest == nil || limit < budget {
			budget, fullest = limit, d
		}
	}
	return budget, fullest
}

func (n *Node) testObjects(ctx context.Context, nodes []member, o Options, report *Report) {
	view := n.cfg.View()
	budget, fullest := objectBudget(view)
	count := min(min(budget/int64(max(len(nodes), 1)), maxNodeBytes)/o.ObjectSize, maxNodeObjects)
	if count == 0 {
		reason := "no drive accepts data"
		if fullest != nil {
			owner, _ := findMember(members(view), fullest.Node.String())
			reason = "only " + quantity.FormatBytes(fullest.Status.FreeBytes) + " is free on " + owner.Name + ":" + fullest.Status.Path
		}
		report.Skipped = append(report.Skipped, Skipped{"PUT and GET", reason})
		return
	}
	result := &ObjectsResult{DataShards: view.Scheme.K, ParityShards: view.Scheme.M}
	result.Nodes = mapConcurrently(nodes, func(m member) NodeRequests {
		requests, err := objectsMethod().call(ctx, n, m, o.timeout(StepObjects), objectsRequest{o, int(count)})
		requests.Node, requests.Error = m.Name, cmp.Or(describeFailure(err), requests.Error)
		return requests
	})
	var put, get Requests
	for _, r := range result.Nodes {
		put.Bytes, put.Elapsed = put.Bytes+r.Put.Bytes, max(put.Elapsed, r.Put.Elapsed)
		get.Bytes, get.Elapsed = get.Bytes+r.Get.Bytes, max(get.Elapsed, r.Get.Elapsed)
	}
	result.Put, result.Get = quantity.PerSecond(put.Bytes, put.Elapsed), quantity.PerSecond(get.Bytes, get.Elapsed)
	report.Objects = result
}

func objectsMethod() method[objectsRequest, NodeRequests] {
	return exclusiveMethod("Objects", (*Node).measureObjects)
}

// measureObjects writes, reads and then deletes test objects. Each object is read at most once, so
// that no read is served from the read cache.
func (n *Node) measureObjects(ctx context.Context, q objectsRequest) (result NodeRequests, _ error) {
	body := make([]byte, q.ObjectSize)
	rand.Read(body)
	var mu sync.Mutex
	var objects []Object
	var commits []time.Duration
	defer func() { deleteObjects(ctx, objects) }()

	before := readCPUUsage()
	var err error
	result.Put, err = runRequests(ctx, q.Options, q.MaxObjects, func(ctx context.Context, _ int) error {
		object, err := n.cfg.Put(ctx, bytes.NewReader(body), q.ObjectSize)
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			objects, commits = append(objects, object), append(commits, object.CommitTime())
		}
		return err
	})
	result.CPUBusy, result.Commit = readCPUUsage().busySince(before), median(commits)
	if err != nil {
		result.Error = "PUT: " + describeFailure(err)
		return result, nil
	}
	// If this node has reached its limit early, wait until the other nodes have stopped writing.
	if err := wait.Sleep(ctx, q.Duration-result.Put.Elapsed); err != nil {
		return result, err
	}
	result.Get, err = runRequests(ctx, q.Options, len(objects), func(ctx context.Context, i int) error { return objects[i].Get(ctx, io.Discard) })
	if err != nil {
		result.Error = "GET: " + describeFailure(err)
	}
	return result, nil
}

// runRequests calls request concurrently with increasing indexes, starting at 0. It stops when
// o.Duration has elapsed, limit requests have started or a request fails. Requests still running
// after the grace period are canceled; this is reported as an error only if no request succeeded.
// Canceling ctx does not interrupt running requests, because an interrupted PUT can leave orphaned
// shards.
func runRequests(ctx context.Context, o Options, limit int, request func(ctx context.Context, i int) error) (Requests, error) {
	deadline, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.Duration+gracePeriod)
	defer cancel()
	workers, ctx := errgroup.WithContext(ctx)
	var mu sync.Mutex
	var latencies []time.Duration
	var started atomic.Int64
	start := time.Now()
	for range o.Concurrency {
		workers.Go(func() error {
			for ctx.Err() == nil {
				i, requestStart := int(started.Add(1))-1, time.Now()
				if i >= limit || i > 0 && requestStart.Sub(start) >= o.Duration {
					return nil
				}
				if err := request(deadline, i); err != nil {
					return err
				}
				mu.Lock()
				latencies = append(latencies, time.Since(requestStart))
				mu.Unlock()
			}
			return ctx.Err()
		})
	}
	err := workers.Wait()
	if err != nil && deadline.Err() != nil {
		if err = deadline.Err(); len(latencies) > 0 {
			err = nil
		}
	}
	return Requests{Count: len(latencies), Bytes: int64(len(latencies)) * o.ObjectSize, Elapsed: time.Since(start), Median: median(latencies)}, err
}

func deleteObjects(ctx context.Context, objects []Object) {
	var deletions errgroup.Group
	deletions.SetLimit(deleteConcurrency)
	for _, object := range objects {
		deletions.Go(func() error {
			object.Delete(ctx)
			return nil
		})
	}
	_ = deletions.Wait()
}
