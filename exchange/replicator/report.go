package replicator

import (
	"context"
	"slices"

	"holdfast/internal/kind"
	"holdfast/object"
)

// bucketPageSize is the number of buckets requested per listing page.
const bucketPageSize = 1000

// Report returns all scans. It adds an entry marked Idle for each bucket that replicates nothing
// because its rules specify no target. Such rules come from earlier releases, which stored
// replication rules but did not execute them.
func (s *Scanner) Report(ctx context.Context) ([]Scan, error) {
	all, err := s.Scans(ctx)
	for after, more := "", true; more && err == nil; {
		var buckets []object.BucketInfo
		if buckets, more, err = s.cfg.Store.ListBuckets(ctx, "", after, bucketPageSize); len(buckets) == 0 {
			break
		}
		for i := range buckets {
			b, err := s.cfg.Store.HeadBucket(ctx, buckets[i].Name) // the listing omits the rules
			if kind.Is(err, kind.NoSuchBucket) {
				continue
			}
			if err != nil {
				return nil, err
			}
			stores, enabled, err := enabledTargets(&b)
			if err == nil && (!enabled || len(stores) > 0) { // unparsable rules are reported as idle too
				continue
			}
			all = append(slices.DeleteFunc(all, func(one Scan) bool { return one.Bucket == b.Name }), Scan{Bucket: b.Name, Began: b.Created, Ended: b.Created, Idle: true})
		}
		after = buckets[len(buckets)-1].Name
	}
	return all, err
}
