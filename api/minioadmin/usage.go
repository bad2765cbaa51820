package minioadmin

import (
	"context"

	"holdfast/internal/kind"
)

// bucketUsage is the usage of one or more buckets in MinIO's format.
type bucketUsage struct {
	Bytes         int64 `json:"size"`
	Objects       int64 `json:"objectsCount"`
	Versions      int64 `json:"versionsCount"`
	DeleteMarkers int64 `json:"deleteMarkersCount"`
}

// bucketPageSize is the number of buckets listed per query.
const bucketPageSize = 1000

// usageByBucket returns the usage of each bucket, and the total. It fails if the usage of any
// bucket is unavailable, because a partial total would look like lost data.
func (s *Server) usageByBucket(ctx context.Context) (buckets map[string]bucketUsage, total bucketUsage, err error) {
	buckets = map[string]bucketUsage{}
	for after := ""; ; {
		page, more, err := s.cfg.Buckets.ListBuckets(ctx, "", after, bucketPageSize)
		if err != nil {
			return nil, total, err
		}
		for i := range page {
			after = page[i].Name
			u, err := s.cfg.Buckets.Usage(ctx, page[i].Name)
			if kind.Is(err, kind.NoSuchBucket) {
				continue // the bucket was deleted since the listing
			}
			if err != nil {
				return nil, total, err
			}
			buckets[page[i].Name] = bucketUsage{u.Bytes, u.Objects, u.Versions, u.DeleteMarkers}
			total.Bytes += u.Bytes
			total.Objects += u.Objects
			total.Versions += u.Versions
			total.DeleteMarkers += u.DeleteMarkers
		}
		if !more || len(page) == 0 {
			return buckets, total, nil
		}
	}
}

// dataUsage returns the current usage of all buckets, which "mc stat BUCKET" displays.
func (s *Server) dataUsage(ctx context.Context, _ *request) (any, error) {
	buckets, total, err := s.usageByBucket(ctx)
	if err != nil {
		return nil, err
	}
	return map[string]any{
		"lastUpdate": s.cfg.Now().UTC(), "bucketsCount": len(buckets), "bucketsUsageInfo": buckets,
		"objectsTotalSize": total.Bytes, "objectsCount": total.Objects,
		"versionsCount": total.Versions, "deleteMarkersCount": total.DeleteMarkers,
	}, nil
}
