package object

import (
	"math"
	"testing"
	"time"

	"holdfast/proto/metapb"
)

// BenchmarkDefaultChecksum measures the cost that the default CRC64NVME adds to hashing a body. The
// metric x is the ratio of the times with and without it. Both are measured alternately, and the
// minimum is used to reduce noise from other processes.
func BenchmarkDefaultChecksum(b *testing.B) {
	for _, row := range []struct {
		name  string
		block int
	}{{"large", 256 << 10}, {"small", 4 << 10}} {
		b.Run(row.name, func(b *testing.B) {
			block := make([]byte, row.block)
			digest := func(ask *Checksum) float64 {
				start := time.Now()
				d := new(dataWriter).newDigests(true, false, ask)
				d.write(block)
				if _, _, err := d.verify(nil, ask); err != nil {
					b.Fatal(err)
				}
				return float64(time.Since(start))
			}
			with, without := math.Inf(1), math.Inf(1)
			b.SetBytes(int64(2 * row.block))
			for b.Loop() {
				without = min(without, digest(nil))
				with = min(with, digest(newChecksumRequest(metapb.Checksum_CRC64NVME)))
			}
			b.ReportMetric(with/without, "x")
			b.ReportMetric((with-without)/float64(row.block), "added-s/GB") // equivalent to ns/B
		})
	}
}
