package server

import (
	"context"
	"errors"
	"time"

	"holdfast/api/admin"
	"holdfast/cluster/growth"
	"holdfast/cluster/operations"
	"holdfast/internal/telemetry"
	"holdfast/object"
)

const (
	// maxBucketMetrics is the maximum number of buckets that have their own metrics. The largest
	// buckets are chosen.
	maxBucketMetrics = 100
	// otherBuckets is the metric label for the total of all buckets that do not have their own
	// metrics. It is not a valid bucket name, so it cannot collide with a real bucket.
	otherBuckets = "(others)"
)

// newGrowthRecorder creates the recorder that tracks the cluster's usage over time.
func (s *server) newGrowthRecorder(engine *object.Engine, operator *operations.Operator) (*growth.Recorder, error) {
	return growth.New(growth.Config{
		Metadata: s.core.meta, Now: time.Now,
		BucketUsage: func(ctx context.Context) (all []growth.Bucket, err error) {
			err = admin.ForEachUsage(ctx, engine, func(u *admin.OwnedUsage) {
				all = append(all, growth.Bucket{Name: u.Name, Objects: u.Objects, Versions: u.Versions, Bytes: u.Bytes, UploadBytes: u.UploadBytes})
			})
			return all, err
		},
		Capacity: func(ctx context.Context) (growth.Capacity, error) {
			st := operator.Status(ctx)
			if st.Capacity.Offline > 0 {
				return growth.Capacity{}, nil
			}
			return growth.Capacity{Usable: st.Capacity.Usable, Free: st.Capacity.UsableFree}, nil
		},
	})
}

// registerCapacityMetrics exports the cluster's usable capacity as metrics.
func registerCapacityMetrics(m *telemetry.Metrics, operator *operations.Operator) error {
	return errors.Join(
		m.RegisterGauge("holdfast_cluster_usable_bytes", "Estimated total capacity of the cluster for object data, in bytes.",
			func() float64 { return float64(operator.Capacity().Usable) }),
		m.RegisterGauge("holdfast_cluster_usable_free_bytes", "Estimated bytes of object data that can still be written with full redundancy.",
			func() float64 { return float64(operator.Capacity().UsableFree) }),
	)
}

func (s *server) bucketStats() []telemetry.Bucket {
	g := s.growth.Load()
	if g == nil {
		return nil
	}
	largest, others := growth.SplitLargest(g.Buckets(), maxBucketMetrics)
	all := make([]telemetry.Bucket, 0, len(largest)+1)
	for _, b := range largest {
		all = append(all, telemetry.Bucket(b))
	}
	if others.Versions > 0 || others.UploadBytes > 0 {
		others.Name = otherBuckets
		all = append(all, telemetry.Bucket(others))
	}
	return all
}
