package lifecycle

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/proto/metapb"
)

// slowMetadata adds latency to every commit.
type slowMetadata struct{ shardmove.Metadata }

func (m slowMetadata) Apply(ctx context.Context, group uint32, c *metapb.Command) (*metapb.Result, error) {
	time.Sleep(5 * time.Millisecond)
	return m.Metadata.Apply(ctx, group, c)
}

// TestOverdueScanCatchesUp checks that an overdue scan speeds up. Otherwise a bucket with a high
// write rate would grow without limit.
func TestOverdueScanCatchesUp(t *testing.T) {
	const objects = 2000
	took := func(late time.Duration) (d time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			w := newFixture(t, metapb.Versioning_UNVERSIONED, `<Expiration><Days>1</Days></Expiration>`)
			w.now = time.Now()
			for i := range objects {
				w.put(metapb.Versioning_UNVERSIONED, fmt.Sprintf("key%04d", i), "v", 2*day, false)
			}
			r, err := New(Config{Metadata: slowMetadata{w.groups}, Interval: time.Hour, Day: day})
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			scan := r.newGroupScan(oneGroup)
			scan.resumed, scan.cursor = true, cursor{BeganMs: began.Add(-late).UnixMilli()}
			if err := scan.scanIfDue(t.Context()); err != nil {
				t.Fatal(err)
			}
			if s := r.Stats(); s.Expired != objects || w.remainingVersions() != "" {
				t.Errorf("%+v, left are %s", s, w.remainingVersions())
			}
			d = time.Since(began)
		})
		return d
	}
	if leisure, hurried := took(0), took(2*time.Hour); hurried*5 > leisure || objects/hurried.Seconds() < 500 {
		t.Errorf("%d objects took %v normally and %v in an overdue scan", objects, leisure, hurried)
	}
}
