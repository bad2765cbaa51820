package telemetry

import "github.com/prometheus/client_golang/prometheus"

// Bucket holds the usage stats of a bucket.
type Bucket struct {
	Name                     string
	Objects, Versions, Bytes int64
	UploadBytes              int64 // size of incomplete multipart uploads
}

func bucketCollector(read func() []Bucket) prometheus.Collector {
	s := newSnapshotCollector([]string{"bucket"}, []metricSpec{
		{"bucket_objects", "Objects in the bucket.", prometheus.GaugeValue},
		{"bucket_versions", "Versions in the bucket, excluding delete markers.", prometheus.GaugeValue},
		{"bucket_bytes", "Size of all versions in the bucket, as uploaded.", prometheus.GaugeValue},
		{"bucket_upload_bytes", "Size of the parts of incomplete multipart uploads in the bucket.", prometheus.GaugeValue},
	})
	s.collect = func(emit func(int, float64, ...string)) {
		for _, b := range read() {
			for i, v := range []int64{b.Objects, b.Versions, b.Bytes, b.UploadBytes} {
				emit(i, float64(v), b.Name)
			}
		}
	}
	return s
}
