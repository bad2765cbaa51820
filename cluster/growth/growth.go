// Package growth notes once a day how much the buckets have and how much room is left, so that an operator sees how fast a cluster
// grows and when it will be full. The leader of the system group does it, and tells the same of this moment as metrics.
package growth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/internal/beat"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

const (
	// collection has a document for each day, named by it.
	collection = "growth"
	// keepDays is how many days are kept.
	keepDays = 31
	// maxBuckets bounds the buckets of a day that are named: the largest.
	maxBuckets = 500
	// sumEvery is the time between two sums. It is at least restShare times as long as a sum took, so that very many buckets cost no more.
	sumEvery  = 10 * time.Minute
	restShare = 100
	// sumTimeout bounds a sum.
	sumTimeout = 10 * time.Minute
)

// Bucket is what a bucket has.
type Bucket struct {
	Name                     string
	Objects, Versions, Bytes int64
	UploadBytes              int64 // of incomplete multipart uploads
}

// Room is what fits into the cluster, in bytes of objects; zero while drives are away.
type Room struct {
	Usable int64 `json:"usable_bytes"`
	Free   int64 `json:"usable_free_bytes"`
}

// Day is what there was at the begin of a day, in UTC.
type Day struct {
	At       time.Time `json:"at"`
	Objects  int64     `json:"objects"`
	Versions int64     `json:"versions"`
	Bytes    int64     `json:"bytes"` // of all versions, as their writers sent them
	Room
	Buckets map[string]int64 `json:"buckets"` // bytes of the largest
}

// Config is what a Recorder is made of. All is required.
type Config struct {
	Metadata documents.Group
	// Groups tells whether the replica of a group here leads it.
	Groups interface{ Leads(group uint32) bool }
	// Sum tells what all buckets have.
	Sum func(context.Context) ([]Bucket, error)
	// Room tells what fits.
	Room   func(context.Context) (Room, error)
	Now    func() time.Time
	Logger *slog.Logger
}

// Recorder keeps the days.
type Recorder struct {
	cfg   Config
	noted string // the last day that is known to be there
	now   atomic.Pointer[[]Bucket]
}

// New makes a Recorder.
func New(cfg Config) (*Recorder, error) {
	if cfg.Metadata == nil || cfg.Groups == nil || cfg.Sum == nil || cfg.Room == nil || cfg.Now == nil || cfg.Logger == nil {
		return nil, errors.New("growth: Config is incomplete")
	}
	return &Recorder{cfg: cfg}, nil
}

// Buckets are those of the last sum, the largest first; nil where another node leads.
func (r *Recorder) Buckets() []Bucket {
	if b := r.now.Load(); b != nil {
		return *b
	}
	return nil
}

// Run sums up now and then, until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	for due := r.cfg.Now(); beat.Pause(ctx, beat.In(10*time.Second)) == nil; {
		if !r.cfg.Groups.Leads(meta.SystemGroup) {
			r.now.Store(nil)
			due = r.cfg.Now()
			continue
		}
		began := r.cfg.Now()
		if began.Before(due) {
			continue
		}
		rest := sumEvery
		if err := r.look(ctx); err == nil {
			rest = max(rest, restShare*r.cfg.Now().Sub(began))
		} else if ctx.Err() == nil {
			r.now.Store(nil)
			r.cfg.Logger.Debug("cannot add up what the buckets have", "error", err)
		}
		due = r.cfg.Now().Add(rest)
	}
}

// look sums up, and notes the day if nobody did.
func (r *Recorder) look(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sumTimeout)
	defer cancel()
	all, err := r.cfg.Sum(ctx)
	if err != nil {
		return err
	}
	slices.SortFunc(all, func(a, b Bucket) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name)) })
	r.now.Store(&all)
	at := r.cfg.Now().UTC()
	name := at.Format(time.DateOnly)
	if name == r.noted {
		return nil
	}
	d := Day{At: at, Buckets: map[string]int64{}}
	if d.Room, err = r.cfg.Room(ctx); err != nil {
		return err
	}
	for i, b := range all {
		d.Objects, d.Versions, d.Bytes = d.Objects+b.Objects, d.Versions+b.Versions, d.Bytes+b.Bytes
		if i < maxBuckets {
			d.Buckets[b.Name] = b.Bytes
		}
	}
	if err := r.write(ctx, name, &d); err != nil {
		return fmt.Errorf("note day %s: %w", name, err)
	}
	r.noted = name
	return nil
}

// write stores a day, unless it is there, and deletes those that are too old.
func (r *Recorder) write(ctx context.Context, name string, d *Day) error {
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	change := []*metapb.DocumentChange{{Collection: collection, Name: name, Value: text, IfAbsent: true}}
	there, _, err := documents.List(ctx, r.cfg.Metadata, collection, 0)
	if err != nil {
		return err
	}
	oldest := d.At.AddDate(0, 0, -keepDays).Format(time.DateOnly)
	for _, old := range there {
		if old.Name == name {
			return nil
		}
		if old.Name <= oldest {
			change = append(change, &metapb.DocumentChange{Collection: collection, Name: old.Name})
		}
	}
	if _, err = documents.Change(ctx, r.cfg.Metadata, change...); kind.Is(err, kind.Exists) || kind.Is(err, kind.Conflict) {
		return nil // another leader was faster
	}
	return err
}

// Days are those that were noted, oldest first.
func (r *Recorder) Days(ctx context.Context) ([]Day, error) {
	return documents.Read[Day](ctx, r.cfg.Metadata, collection)
}

// Rate is how fast a cluster grew between two moments, and when it will be full if that goes on: zero if it does not grow, or if that
// cannot be told.
func Rate(then, now *Day) (bytesPerDay int64, full time.Time) {
	days := now.At.Sub(then.At).Hours() / 24
	if days <= 0 {
		return 0, time.Time{}
	}
	bytesPerDay = int64(float64(now.Bytes-then.Bytes) / days)
	used := float64(now.Usable-now.Free) - float64(then.Usable-then.Free)
	if used <= 0 || now.Usable <= 0 || then.Usable <= 0 {
		return bytesPerDay, time.Time{}
	}
	left := float64(now.Free) / (used / days)
	if left > 100*365 {
		return bytesPerDay, time.Time{}
	}
	return bytesPerDay, now.At.Add(time.Duration(left * 24 * float64(time.Hour)))
}

// Largest are the first n buckets, and the sum of the others.
func Largest(all []Bucket, n int) (largest []Bucket, others Bucket) {
	largest = all[:min(n, len(all))]
	for _, b := range all[len(largest):] {
		others.Objects, others.Versions, others.Bytes = others.Objects+b.Objects, others.Versions+b.Versions, others.Bytes+b.Bytes
		others.UploadBytes += b.UploadBytes
	}
	return largest, others
}

// Of is what a bucket had on a day, if that is known.
func (d *Day) Of(bucket string) (bytes int64, known bool) {
	bytes, known = d.Buckets[bucket]
	return bytes, known || len(d.Buckets) < maxBuckets // else it may have been a small one
}
