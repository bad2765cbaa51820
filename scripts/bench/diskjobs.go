package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

// Values for `admin repair rate` and `admin scrub rate`.
const (
	heldRate   = "1MiB"
	liftedRate = "100GiB"
)

// jobStatus holds the parts of the admin API's status that show the progress of background jobs.
type jobStatus struct {
	Redundancy struct{ Full bool }
	Repair     struct {
		Rebuilt int64 `json:"rebuilt_shards"`
	}
	Scrub struct {
		Running  bool
		Done     int64     `json:"done_shards"`
		Verified int64     `json:"verified_shards"` // since the restart
		Last     time.Time `json:"last_complete"`
	}
}

// backgroundJob describes how to run a rebuild or a scrub.
type backgroundJob struct {
	name string
	// start starts the job on cold disks, without a rate limit.
	start func(*deployment, context.Context) error
	// progress returns the number of shards that the job has processed, and whether it has
	// finished. The job was started after the given time.
	progress func(s jobStatus, started time.Time) (shards int64, done bool)
	// note summarizes the result of a complete job.
	note func(diskLayout, diskRow) string
}

// rebuildJob empties the last disk. The repair rate is held low until the caches have been dropped.
func rebuildJob() backgroundJob {
	return backgroundJob{
		name: "rebuild",
		start: func(d *deployment, ctx context.Context) error {
			d.setRate("repair", heldRate)
			err := d.restartCold(ctx, func() error { return os.RemoveAll(d.dataDir(d.layout.disks() - 1)) })
			d.setRate("repair", liftedRate)
			return err
		},
		progress: func(s jobStatus, _ time.Time) (int64, bool) {
			return s.Repair.Rebuilt, s.Repair.Rebuilt > 0 && s.Redundancy.Full
		},
		note: func(_ diskLayout, r diskRow) string {
			return fmt.Sprintf("reads %.1f bytes per byte rebuilt", float64(r.counts.Read)/float64(r.bytes))
		},
	}
}

func scrubJob() backgroundJob {
	return backgroundJob{
		name: "scrub",
		start: func(d *deployment, ctx context.Context) error {
			d.setRate("scrub", liftedRate)
			if err := d.restartCold(ctx, func() error { return nil }); err != nil {
				return err
			}
			return d.admin("scrub", "start")
		},
		progress: func(s jobStatus, started time.Time) (int64, bool) {
			if s.Scrub.Running {
				return s.Scrub.Done, false
			}
			return s.Scrub.Verified, s.Scrub.Last.After(started)
		},
		note: func(l diskLayout, r diskRow) string {
			return fmt.Sprintf("%.0f MB/s per disk", float64(r.bytes)/r.elapsed.Seconds()/1e6/float64(l.disks()))
		},
	}
}

// setRate sets the rate limit of a job. A failure is only reported, because older releases do not
// have the command.
func (d *deployment) setRate(job, rate string) {
	if err := d.admin(job, "rate", rate); err != nil {
		fmt.Fprintf(os.Stderr, "keeping the default %s rate: %v\n", job, err)
	}
}

// runningJob is a background job that has been started.
type runningJob struct {
	backgroundJob
	d       *deployment
	started time.Time
}

func (d *deployment) startJob(ctx context.Context, job backgroundJob) (runningJob, error) {
	if err := d.populate(ctx); err != nil {
		return runningJob{}, err
	}
	return runningJob{job, d, time.Now()}, job.start(d, ctx)
}

func (j runningJob) query() (shards int64, done bool, err error) {
	var text []byte
	err = j.d.request(&call{method: "GET", path: "/-/admin/v1/status"}, func(b []byte) error {
		text = append(text, b...)
		return nil
	})
	var status jobStatus
	if err == nil {
		err = json.Unmarshal(text, &status)
	}
	shards, done = j.progress(status, j.started)
	return shards, done, err
}

// meanShardBytes returns the mean size of the shards of storedObjects.
func (d *deployment) meanShardBytes() int64 {
	var bytes, count int64
	for _, objects := range storedObjects() {
		bytes += objects.size * int64(objects.count)
		count += int64(objects.count)
	}
	return bytes / count / int64(d.layout.k)
}

// activeBytes is the amount that the disks must read between two polls for a job to count as active.
const activeBytes = 256 << 10

// measureJob measures a job on otherwise idle disks. The time runs from the first to the last poll
// interval in which the disks were reading, which excludes the delays before the cluster notices
// the work and before the status shows its end.
func (d *deployment) measureJob(ctx context.Context, job backgroundJob) (row diskRow, err error) {
	running, err := d.startJob(ctx, job)
	if err != nil {
		return row, err
	}
	before, err := d.disks.Counts()
	if err != nil {
		return row, err
	}
	previous, previousAt := before, time.Now()
	var activeFrom time.Time
	initialShards := int64(-1)
	err = d.poll(ctx, "wait for the "+job.name, func() (bool, error) {
		shards, done, err := running.query()
		counts, countErr := d.disks.Counts()
		now := time.Now()
		if initialShards < 0 {
			initialShards = shards
		}
		if counts.Read-previous.Read >= activeBytes {
			if activeFrom.IsZero() {
				activeFrom = previousAt
			}
			row.elapsed = now.Sub(activeFrom)
		}
		previous, previousAt = counts, now
		row.operations, row.counts = shards-initialShards, counts.Sub(before)
		return done, errors.Join(err, countErr)
	})
	if err == nil && row.operations <= 0 {
		err = fmt.Errorf("the %s finished before the measurement started", job.name)
	}
	row.bytes = row.operations * d.meanShardBytes()
	row.note = job.note(d.layout, row)
	return row, err
}

// measureGetDuring measures small cold reads until the job finishes, but for at most the duration
// of one measurement. It then lets the job finish in fast mode.
func (d *deployment) measureGetDuring(ctx context.Context, job backgroundJob) (diskRow, error) {
	running, err := d.startJob(ctx, job)
	if err != nil {
		return diskRow{}, err
	}
	var first int64
	if err := d.poll(ctx, "wait for the "+job.name+" to start", func() (done bool, err error) {
		first, done, err = running.query()
		return first > 0 || done, err
	}); err != nil {
		return diskRow{}, err
	}
	reading, stopReading := context.WithTimeout(ctx, d.duration)
	defer stopReading()
	var shards atomic.Int64
	finished := make(chan error, 1)
	go func() {
		defer stopReading()
		finished <- d.poll(ctx, "wait for the "+job.name, func() (bool, error) {
			n, done, err := running.query()
			shards.Store(n)
			return done, err
		})
	}()
	row, err := d.load(reading, opGet, storedObjects()[0], probeClients)
	row.note = fmt.Sprintf("the %s processes %.0f shards per second", job.name, float64(max(0, shards.Load()-first))/row.elapsed.Seconds())
	return row, errors.Join(err, d.disks.SetSlow(false), <-finished)
}
