package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"holdfast/erasure"
)

// Values for `admin repair rate` and `admin scrub rate`.
const (
	heldRate   = "64KiB"
	liftedRate = "100GiB"
)

// jobStatus holds the fields of the admin API's status that report the progress of background jobs.
type jobStatus struct {
	Redundancy struct{ Full bool }
	Repair     struct {
		Rebuilt      int64 `json:"rebuilt_shards"`
		RebuiltBytes int64 `json:"rebuilt_bytes"`
	}
	Rebalance struct {
		LeftReplicas int64 `json:"left_replicas"`
	}
	Metadata struct {
		GroupsMoving int `json:"groups_moving"`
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
	// finished. The started argument is a time just before the job was started.
	progress func(s jobStatus, started time.Time) (shards int64, done bool)
	// bytes returns the total size of the shards processed between the statuses from and to.
	bytes func(d *deployment, from, to jobStatus, shards int64) int64
	// note summarizes the result of a finished job.
	note func(diskLayout, diskRow) string
}

// rebuildJob returns a job that wipes the last disk and rebuilds its shards. Repair is throttled
// until the metadata replicas have been replaced and the caches have been dropped. Replacing a
// replica writes about 35 MB even for an empty group, which would dominate the small data set.
func rebuildJob() backgroundJob {
	return backgroundJob{
		name: "rebuild",
		start: func(d *deployment, ctx context.Context) error {
			d.setRate("repair", heldRate)
			err := d.restartCold(ctx, func() error { return os.RemoveAll(d.dataDir(d.layout.diskCount() - 1)) })
			d.setRate("repair", liftedRate)
			return err
		},
		progress: func(s jobStatus, _ time.Time) (int64, bool) {
			return s.Repair.Rebuilt, s.Repair.Rebuilt > 0 && s.Redundancy.Full
		},
		bytes: func(_ *deployment, from, to jobStatus, _ int64) int64 {
			return to.Repair.RebuiltBytes - from.Repair.RebuiltBytes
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
			return d.runAdmin("scrub", "start")
		},
		progress: func(s jobStatus, started time.Time) (int64, bool) {
			if s.Scrub.Running {
				return s.Scrub.Done, false
			}
			return s.Scrub.Verified, s.Scrub.Last.After(started)
		},
		bytes: func(d *deployment, _, _ jobStatus, shards int64) int64 { return shards * d.meanShardBytes() },
		note: func(l diskLayout, r diskRow) string {
			return fmt.Sprintf("%.0f MB/s per disk", float64(r.bytes)/r.elapsed.Seconds()/1e6/float64(l.diskCount()))
		},
	}
}

// setRate sets the rate limit of a job. It only logs a failure, because older releases lack the
// command.
func (d *deployment) setRate(job, rate string) {
	if err := d.runAdmin(job, "rate", rate); err != nil {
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

func (d *deployment) fetchStatus() (fetchStatus jobStatus, err error) {
	var text []byte
	err = d.sendRequest(&request{method: "GET", path: "/-/admin/v1/status"}, func(b []byte) error {
		text = append(text, b...)
		return nil
	})
	if err == nil {
		err = json.Unmarshal(text, &fetchStatus)
	}
	return fetchStatus, err
}

func (j runningJob) queryProgress() (shards int64, done bool, err error) {
	status, err := j.d.fetchStatus()
	shards, done = j.progress(status, j.started)
	return shards, done, err
}

// meanShardBytes returns the mean shard size of the objects listed by storedObjects.
func (d *deployment) meanShardBytes() int64 {
	policy := erasure.Policy{Scheme: erasure.Scheme{K: d.layout.k, M: 2}}
	var bytes, shards int64
	for _, objects := range storedObjects() {
		scheme := policy.SchemeFor(objects.size)
		bytes += scheme.StoredBytes(objects.size) * int64(objects.count)
		shards += int64((scheme.K + scheme.M) * objects.count)
	}
	return bytes / shards
}

// activeBytes is the minimum number of bytes read between two polls for a job to count as active.
const activeBytes = 256 << 10

// measureJob measures a job on otherwise idle disks. The elapsed time spans from the first to the
// last poll interval in which the disks were reading. This excludes the delay before the cluster
// starts the job and the delay before the status reports that it has finished.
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
	var first, last jobStatus
	initialShards := int64(-1)
	err = d.poll(ctx, "wait for the "+job.name, func() (bool, error) {
		last, err = d.fetchStatus()
		shards, done := job.progress(last, running.started)
		counts, countErr := d.disks.Counts()
		now := time.Now()
		if initialShards < 0 {
			first, initialShards = last, shards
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
	row.bytes = job.bytes(d, first, last, row.operations)
	row.note = job.note(d.layout, row)
	return row, err
}

// startedBytes is the minimum number of bytes read between two polls for a job to count as running
// at full speed.
const startedBytes = 16 << 20

// measureGetDuring measures small cold reads while a job is running, for at most d.duration. It
// then lets the job finish in fast mode.
func (d *deployment) measureGetDuring(ctx context.Context, job backgroundJob) (diskRow, error) {
	running, err := d.startJob(ctx, job)
	if err != nil {
		return diskRow{}, err
	}
	before, err := d.disks.Counts()
	if err != nil {
		return diskRow{}, err
	}
	if err := d.poll(ctx, "wait for the "+job.name+" to start", func() (bool, error) {
		counts, err := d.disks.Counts()
		started := counts.Read-before.Read >= startedBytes
		before = counts
		return started, err
	}); err != nil {
		return diskRow{}, err
	}
	reading, stopReading := context.WithTimeout(ctx, d.duration)
	defer stopReading()
	finished := make(chan error, 1)
	go func() {
		defer stopReading()
		finished <- d.poll(ctx, "wait for the "+job.name, func() (bool, error) {
			_, done, err := running.queryProgress()
			return done, err
		})
	}()
	row, err := d.runLoad(reading, opGet, storedObjects()[0], probeClients)
	after, countErr := d.disks.Counts()
	rate := float64(after.Read-before.Read-row.bytes) / row.elapsed.Seconds() / 1e6 / float64(d.layout.diskCount())
	row.note = fmt.Sprintf("the %s reads about %.0f MB/s per disk", job.name, rate)
	return row, errors.Join(err, countErr, d.disks.SetSlow(false), <-finished)
}
