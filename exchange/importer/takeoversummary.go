package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"holdfast/meta/documents"
)

// TakeoverSummary describes what still depends on MinIO's files, and what they still hold.
type TakeoverSummary struct {
	Scanning bool
	Waiting  string // the progress of the scan, or why the purge cannot continue
	// Versions and Bytes count the data that is not converted, and so cannot be repaired.
	Versions, Bytes int64
	Buckets         []string // the buckets with such data
	NoRoom          bool     // some of it does not fit without a purge
	Failures        []string // a sample of the keys that were skipped, or cannot be converted or purged
	LostSettings    []string
	// FilesRemain is set if MinIO's files may hold objects that have since been deleted, or that open
	// with keys that have since been rotated.
	FilesRemain      bool
	BucketsWithFiles []string
}

// ReadTakeover returns the summary of the takeover, or nil if there is none or it is finished.
func ReadTakeover(ctx context.Context, metadata documents.Querier) (*TakeoverSummary, error) {
	j, err := loadTakeover(ctx, metadata)
	if j == nil {
		return nil, err
	}
	states, err := documents.Read[BucketState](ctx, metadata, bucketStateCollection)
	if err != nil {
		return nil, err
	}
	s := Status{Job: *j, BucketStates: slices.DeleteFunc(states, func(b BucketState) bool { return b.Source != j.Source })}
	return s.Summary(), nil
}

// Summary returns the summary of a takeover. s.Takeover must not be nil.
func (s *Status) Summary() *TakeoverSummary {
	t := &TakeoverSummary{Scanning: s.State != Switched, Waiting: s.Takeover.Waiting, LostSettings: slices.Clone(s.Takeover.Lost)}
	states := map[string]*BucketState{}
	for n := range s.BucketStates {
		states[s.BucketStates[n].Bucket] = &s.BucketStates[n]
		t.addBucket(&s.BucketStates[n])
	}
	if t.Scanning {
		t.Waiting = scanProgress(&s.Job, states)
	}
	for _, name := range s.Skipped {
		t.Failures = append(t.Failures, name+": the bucket was skipped")
	}
	for _, name := range union(s.Buckets, s.Skipped) {
		if b := states[name]; b == nil || !b.Purge.isComplete() || s.Takeover.Purge.MissingDrives > 0 {
			t.BucketsWithFiles, t.FilesRemain = append(t.BucketsWithFiles, name), true
		}
	}
	return t
}

// Unconverted returns the number and size of a takeover's versions that are only in MinIO's files.
// Until they have been counted, the number includes delete markers.
func (s *BucketState) Unconverted() (versions, bytes int64) {
	if r := s.Remaining; r != nil {
		return r.Versions + r.Customer, r.Bytes + r.CustomerBytes
	}
	return s.Current.Seen, s.Current.SeenBytes
}

func (t *TakeoverSummary) addBucket(b *BucketState) {
	if versions, bytes := b.Unconverted(); versions > 0 {
		t.Versions, t.Bytes, t.Buckets = t.Versions+versions, t.Bytes+bytes, append(t.Buckets, b.Bucket)
	}
	failures := cmp.Or(b.Scan, &b.Current).Failures
	if b.Remaining != nil {
		failures, t.NoRoom = slices.Concat(failures, b.Remaining.Failures), t.NoRoom || b.Remaining.NoRoom
	}
	if b.Purge != nil { // MinIO may have the only good copy
		failures = slices.Concat(failures, b.Purge.Failures)
	}
	for _, f := range failures {
		if text := fmt.Sprintf("%s/%s: %s", b.Bucket, f.Key, f.Reason); !slices.Contains(t.Failures, text) {
			t.Failures = append(t.Failures, text)
		}
	}
	for _, text := range b.Settings {
		t.LostSettings = append(t.LostSettings, fmt.Sprintf("bucket %s: %s", b.Bucket, text))
	}
}
