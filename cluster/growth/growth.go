// Package growth records bucket usage and free capacity once a day, so that operators can see how
// fast a cluster is growing and when it will be full. The leader of the system group takes the
// samples and also exposes the latest one as metrics.
package growth

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/internal/kind"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

const (
	// collection is the name of the document collection that holds the history. There is one
	// document per day, and its name is the date.
	collection = "growth"
	// retentionDays is the number of days of history to keep.
	retentionDays = 31
	// maxBuckets is the maximum number of buckets whose usage is recorded individually each day. If
	// there are more buckets, the largest are recorded.
	maxBuckets = 500
	// sampleInterval is the minimum time between samples. A sample is expensive when there are many
	// buckets, so the recorder also waits at least idleFactor times the duration of the previous
	// sample.
	sampleInterval = 10 * time.Minute
	idleFactor     = 100
	// startDelay is the time that a new leader waits before its first sample.
	startDelay = 10 * time.Second
	// sampleTimeout is the timeout for one sample.
	sampleTimeout = 10 * time.Minute
)

// Bucket holds the usage of one bucket.
type Bucket struct {
	Name                     string
	Objects, Versions, Bytes int64
	UploadBytes              int64 // bytes in incomplete multipart uploads
}

// Capacity holds the cluster's total and free capacity, measured in bytes of object data. Both
// values are zero while drives are offline.
type Capacity struct {
	Usable int64 `json:"usable_bytes"`
	Free   int64 `json:"usable_free_bytes"`
}

// Day is the usage at the start of a UTC day.
type Day struct {
	At       time.Time `json:"at"`
	Objects  int64     `json:"objects"`
	Versions int64     `json:"versions"`
	Bytes    int64     `json:"bytes"` // logical size of all versions
	Capacity
	Buckets map[string]int64 `json:"buckets"` // sizes of the largest buckets
}

// Config configures a Recorder. All fields are required.
type Config struct {
	Metadata documents.Group
	// BucketUsage returns the usage of all buckets.
	BucketUsage func(context.Context) ([]Bucket, error)
	// Capacity returns the current capacity of the cluster.
	Capacity func(context.Context) (Capacity, error)
	Now      func() time.Time
}

// Recorder samples usage and stores the daily history.
type Recorder struct {
	cfg             Config
	lastRecordedDay string // latest date known to be stored
	latest          atomic.Pointer[[]Bucket]
}

// New returns a Recorder.
func New(cfg Config) (*Recorder, error) {
	if err := kind.Require("growth", cfg, "Metadata", "BucketUsage", "Capacity", "Now"); err != nil {
		return nil, err
	}
	return &Recorder{cfg: cfg}, nil
}

// Buckets returns the bucket usage from the latest sample, largest first. It returns nil if this
// node is not the leader.
func (r *Recorder) Buckets() []Bucket {
	if b := r.latest.Load(); b != nil {
		return *b
	}
	return nil
}

// Job returns the job that samples the usage periodically.
func (r *Recorder) Job() jobs.Job {
	task := jobs.Task{Step: r.step, Delay: startDelay, Stop: func() { r.latest.Store(nil) }}
	return jobs.Job{
		Name: "growth", Unit: "bucket", Scope: jobs.SystemGroup, Interval: sampleInterval,
		Start: func(uint32) jobs.Task { return task },
	}
}

func (r *Recorder) step(ctx context.Context) error {
	began := r.cfg.Now()
	if err := r.sample(ctx); err != nil {
		r.latest.Store(nil)
		return err
	}
	jobs.RunAgainIn(ctx, max(sampleInterval, idleFactor*r.cfg.Now().Sub(began)))
	return nil
}

// sample measures the current usage, and stores it if today has no record yet.
func (r *Recorder) sample(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	all, err := r.cfg.BucketUsage(ctx)
	if err != nil {
		return err
	}
	slices.SortFunc(all, func(a, b Bucket) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name)) })
	r.latest.Store(&all)
	jobs.Advance(ctx, len(all))
	at := r.cfg.Now().UTC()
	name := at.Format(time.DateOnly)
	if name == r.lastRecordedDay {
		return nil
	}
	d := Day{At: at, Buckets: map[string]int64{}}
	if d.Capacity, err = r.cfg.Capacity(ctx); err != nil {
		return err
	}
	for i, b := range all {
		d.Objects, d.Versions, d.Bytes = d.Objects+b.Objects, d.Versions+b.Versions, d.Bytes+b.Bytes
		if i < maxBuckets {
			d.Buckets[b.Name] = b.Bytes
		}
	}
	if err := r.storeDay(ctx, name, &d); err != nil {
		return fmt.Errorf("record usage for %s: %w", name, err)
	}
	r.lastRecordedDay = name
	return nil
}

// storeDay stores d unless that day already has a record. It also deletes expired records.
func (r *Recorder) storeDay(ctx context.Context, date string, d *Day) error {
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	change := []*metapb.DocumentChange{{Collection: collection, Name: date, Value: text, IfAbsent: true}}
	there, _, err := documents.List(ctx, r.cfg.Metadata, collection, 0)
	if err != nil {
		return err
	}
	oldest := d.At.AddDate(0, 0, -retentionDays).Format(time.DateOnly)
	for _, old := range there {
		if old.Name == date {
			return nil
		}
		if old.Name <= oldest {
			change = append(change, &metapb.DocumentChange{Collection: collection, Name: old.Name})
		}
	}
	if _, err = documents.ApplyChanges(ctx, r.cfg.Metadata, change...); kind.Is(err, kind.Exists) || kind.Is(err, kind.Conflict) {
		return nil // another leader stored it first
	}
	return err
}

// Days returns the recorded days, oldest first.
func (r *Recorder) Days(ctx context.Context) ([]Day, error) {
	return documents.Read[Day](ctx, r.cfg.Metadata, collection)
}

// Rate returns the growth rate between two samples, in bytes per day. It also returns the time at
// which the cluster will be full at that rate. fullAt is the zero time if the cluster is not
// growing or no estimate is possible.
func Rate(earlier, later *Day) (bytesPerDay int64, fullAt time.Time) {
	days := later.At.Sub(earlier.At).Hours() / 24
	if days <= 0 {
		return 0, time.Time{}
	}
	bytesPerDay = int64(float64(later.Bytes-earlier.Bytes) / days)
	used := float64(later.Usable-later.Free) - float64(earlier.Usable-earlier.Free)
	if used <= 0 || later.Usable <= 0 || earlier.Usable <= 0 {
		return bytesPerDay, time.Time{}
	}
	left := float64(later.Free) / (used / days)
	if left > 100*365 {
		return bytesPerDay, time.Time{}
	}
	return bytesPerDay, later.At.Add(time.Duration(left * 24 * float64(time.Hour)))
}

// SplitLargest returns the n largest buckets and the combined usage of the rest. The buckets must
// be sorted by size, largest first.
func SplitLargest(buckets []Bucket, n int) (largest []Bucket, others Bucket) {
	largest = buckets[:min(n, len(buckets))]
	for _, b := range buckets[len(largest):] {
		others.Objects, others.Versions, others.Bytes = others.Objects+b.Objects, others.Versions+b.Versions, others.Bytes+b.Bytes
		others.UploadBytes += b.UploadBytes
	}
	return largest, others
}

// BucketBytes returns the size that the bucket had on day d, and reports whether that size is
// known.
func (d *Day) BucketBytes(bucket string) (bytes int64, known bool) {
	bytes, known = d.Buckets[bucket]
	// if the map is at its size limit, small buckets may have been omitted
	return bytes, known || len(d.Buckets) < maxBuckets
}
