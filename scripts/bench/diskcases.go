package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// diskCase is one row of the hard disk table.
type diskCase struct {
	name         string
	run          func(*deployment, context.Context) (diskRow, error)
	holdfastOnly bool
}

// objectSet describes objects of one size.
type objectSet struct {
	size  int64
	count int
}

// storedObjects returns the objects that the GET, rebuild and scrub cases use.
func storedObjects() []objectSet {
	return []objectSet{{128 << 10, 3000}, {2 << 20, 300}, {16 << 20, 60}}
}

// probeClients is the number of clients used to compare latency with and without background work.
// It is low enough that the clients alone do not saturate the disks.
const probeClients = 2

// diskCases returns all cases. The number at the end of a name is the number of clients.
func diskCases() (all []diskCase) {
	for _, c := range []benchCase{{size: 4 << 10, clients: 32}, {size: 128 << 10, clients: 32}, {size: 2 << 20, clients: 16}, {size: 16 << 20, clients: 8}} {
		all = append(all, diskCase{name: fmt.Sprintf("put/%s/%d", formatSize(c.size), c.clients), run: func(d *deployment, ctx context.Context) (diskRow, error) {
			return d.measurePut(ctx, c.size, c.clients)
		}})
	}
	all = append(all, diskCase{name: "put-during-uploads/4KiB/1", run: (*deployment).measurePutDuringUploads})
	stored := storedObjects()
	addGet := func(objects objectSet, clients int) {
		all = append(all, diskCase{name: fmt.Sprintf("get/%s/%d", formatSize(objects.size), clients), run: func(d *deployment, ctx context.Context) (diskRow, error) {
			return d.measureColdGet(ctx, objects, clients)
		}})
	}
	addGet(stored[0], 32)
	addGet(stored[1], 16)
	addGet(stored[2], 8)
	addGet(stored[0], probeClients)
	for _, job := range []backgroundJob{rebuildJob(), scrubJob()} {
		all = append(all, diskCase{
			name: fmt.Sprintf("get-during-%s/%s/%d", job.name, formatSize(stored[0].size), probeClients), holdfastOnly: true,
			run: func(d *deployment, ctx context.Context) (diskRow, error) { return d.measureGetDuring(ctx, job) },
		}, diskCase{
			name: job.name, holdfastOnly: true,
			run: func(d *deployment, ctx context.Context) (diskRow, error) { return d.measureJob(ctx, job) },
		})
	}
	return all
}

// measure runs the selected cases. On error, it also returns the rows measured so far.
func (d *deployment) measure(ctx context.Context) (rows []diskRow, err error) {
	defer func() { err = errors.Join(err, d.stop(), os.RemoveAll(d.stateDir())) }()
	for _, c := range d.cases {
		if c.holdfastOnly && d.product.minio {
			continue
		}
		row, err := c.run(d, ctx)
		if err != nil {
			return rows, fmt.Errorf("%s, %s, %s: %w", d.product.name, d.layout.name, c.name, err)
		}
		row.name, row.product = c.name, d.product.name
		rows = append(rows, row)
		fmt.Fprintf(os.Stderr, "%s\t%s\n", d.layout.name, row)
	}
	return rows, nil
}

// runLoad sends one request per object. If ctx is done, it stops early but lets the requests in
// flight finish. GET requests read the objects in random order.
func (d *deployment) runLoad(ctx context.Context, op operation, objects objectSet, clients int) (diskRow, error) {
	b := &bench{options: &options{verifyEvery: 16}, bucket: diskBucket, contents: map[int64]*content{objects.size: newContent(objects.size, false)}}
	bc := benchCase{op: op, size: objects.size}
	var order []int
	if op == opGet {
		order = rand.Perm(objects.count)
	}
	var (
		next atomic.Int64
		mu   sync.Mutex
		row  diskRow
	)
	start := time.Now()
	err := b.runParallel(d.target, clients, func(c *conn) (err error) {
		w := b.newWorker(bc, c, "")
		for ; err == nil && ctx.Err() == nil; w.n++ {
			n, sent := int(next.Add(1))-1, time.Now()
			switch {
			case n >= objects.count:
				return nil
			case op == opGet:
				err = w.get(objectKey(bc.keyPrefix(), order[n]))
			default:
				err = w.put(objectKey(bc.keyPrefix(), n))
			}
			mu.Lock()
			row.latencies = append(row.latencies, time.Since(sent))
			mu.Unlock()
		}
		return err
	})
	row.elapsed, row.operations = time.Since(start), int64(len(row.latencies))
	row.bytes = row.operations * objects.size
	slices.Sort(row.latencies)
	if err == nil && row.operations == 0 {
		err = errors.New("the measurement ended before the first request")
	}
	return row, err
}

// runTimedLoad is like runLoad, but stops after d.duration and records the disk activity.
func (d *deployment) runTimedLoad(ctx context.Context, op operation, objects objectSet, clients int) (diskRow, error) {
	before, err := d.disks.Counts()
	if err != nil {
		return diskRow{}, err
	}
	limited, cancel := context.WithTimeout(ctx, d.duration)
	defer cancel()
	pids := processTree(d.target.pids)
	cpu, memory := cpuSeconds(pids), watchMemory(pids)
	row, err := d.runLoad(limited, op, objects, clients)
	s := &sample{Operations: row.operations, Bytes: row.bytes, Seconds: row.elapsed.Seconds(), ServerCPU: cpuSeconds(pids) - cpu}
	s.ResidentMiB, s.AnonymousMiB = memory.stop()
	if l := row.latencies; err == nil {
		s.P50ms, s.P99ms, row.sample = milliseconds(l[len(l)/2]), milliseconds(l[len(l)*99/100]), s
	}
	after, countErr := d.disks.Counts()
	row.counts = after.Sub(before)
	return row, errors.Join(err, countErr, ctx.Err())
}

// measurePut measures uploads to an empty store.
func (d *deployment) measurePut(ctx context.Context, size int64, clients int) (diskRow, error) {
	if err := d.prepareEmpty(ctx); err != nil {
		return diskRow{}, err
	}
	return d.runTimedLoad(ctx, opPut, objectSet{size, math.MaxInt}, clients)
}

func (d *deployment) prepareEmpty(ctx context.Context) error {
	if err := d.reset(ctx); err != nil {
		return err
	}
	return d.prepareDisks(ctx, false)
}

// measurePutDuringUploads measures small uploads from one client while eight other clients upload
// large objects.
func (d *deployment) measurePutDuringUploads(ctx context.Context) (diskRow, error) {
	if err := d.prepareEmpty(ctx); err != nil {
		return diskRow{}, err
	}
	uploading, stopUploads := context.WithCancel(ctx)
	var (
		uploads   diskRow
		uploadErr error
		wait      sync.WaitGroup
	)
	wait.Go(func() { uploads, uploadErr = d.runLoad(uploading, opPut, objectSet{16 << 20, math.MaxInt}, 8) })
	small, cancel := context.WithTimeout(ctx, d.duration)
	defer cancel()
	row, err := d.runLoad(small, opPut, objectSet{4 << 10, math.MaxInt}, 1)
	stopUploads()
	wait.Wait()
	row.note = fmt.Sprintf("8 clients upload 16 MiB objects at %.0f MB/s", float64(uploads.bytes)/uploads.elapsed.Seconds()/1e6)
	return row, errors.Join(err, uploadErr, ctx.Err())
}

// populate resets the store and uploads the objects listed by storedObjects, unless the store is
// already populated.
func (d *deployment) populate(ctx context.Context) error {
	if d.populated {
		return d.disks.SetSlow(false)
	}
	if err := d.reset(ctx); err != nil {
		return err
	}
	if err := d.awaitQuiet(ctx); err != nil {
		return err
	}
	for _, objects := range storedObjects() {
		if _, err := d.runLoad(ctx, opPut, objects, setupConnections); err != nil {
			return err
		}
	}
	d.populated = true
	return ctx.Err()
}

// restartCold restarts the nodes and drops all caches. It calls whileStopped while the nodes are
// down.
func (d *deployment) restartCold(ctx context.Context, whileStopped func() error) error {
	if err := errors.Join(d.stop(), whileStopped()); err != nil {
		return err
	}
	if err := d.start(ctx); err != nil {
		return err
	}
	return d.prepareDisks(ctx, true)
}

func (d *deployment) measureColdGet(ctx context.Context, objects objectSet, clients int) (diskRow, error) {
	if err := d.populate(ctx); err != nil {
		return diskRow{}, err
	}
	if err := d.restartCold(ctx, func() error { return nil }); err != nil {
		return diskRow{}, err
	}
	row, err := d.runTimedLoad(ctx, opGet, objects, clients)
	row.note = fmt.Sprintf("reads %.2f times the data", float64(row.counts.Read)/float64(row.bytes))
	return row, err
}
