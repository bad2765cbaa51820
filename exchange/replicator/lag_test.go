package replicator

import (
	"testing"
	"time"

	"holdfast/proto/metapb"
)

// TestLagIncludesDroppedEvents checks that after an outage has caused events to be dropped, the lag
// keeps growing until the bucket has been rescanned and all versions are delivered.
func TestLagIncludesDroppedEvents(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(1_800_000_000+second, 0).UTC() }
	box := &metapb.Outbox{BucketName: "b", Target: "dr"}
	s := Scan{Bucket: "b", Targets: []string{"dr"}, Began: at(0), Ended: at(1), Delivered: at(2), Since: at(0)}
	for _, step := range []struct {
		now, oldest, dropped int64 // in seconds; 0 means none
		ended                int64 // when the scan ends
		want                 int64 // expected start of the lag; 0 if the scan adds none
	}{
		{now: 10, want: 0},
		{now: 20, oldest: 12, want: 0},                // the target is unreachable
		{now: 100, oldest: 13, dropped: 99, want: 13}, // the outbox overflows
		{now: 200, oldest: 90, dropped: 199, want: 13},
		{now: 300, oldest: 0, want: 13}, // the target is back and the backlog is delivered
		{now: 310, oldest: 305, ended: 308, want: 13},
		{now: 320, oldest: 315, want: 0},
	} {
		box.First, box.Next, box.OldestMs, box.DroppedMs = 0, 0, 0, 0
		if step.oldest > 0 {
			box.Next, box.OldestMs = 1, at(step.oldest).UnixMilli()
		}
		if step.dropped > 0 {
			box.DroppedMs = at(step.dropped).UnixMilli()
		}
		if step.ended > 0 {
			s.Ended = at(step.ended)
		}
		q := s.queueState([]*metapb.Outbox{box, {BucketName: "other", Target: "dr", OldestMs: 1, DroppedMs: at(999).UnixMilli()}}, at(step.now))
		s.updateFromQueue(q, time.Time{}, at(step.now))
		got := LagStartTimes([]Scan{s})["dr"]
		if want := at(step.want); step.want == 0 && !got.IsZero() || step.want > 0 && got != want {
			t.Errorf("after %d s the store may lack versions since %v, want %d s", step.now, got, step.want)
		}
	}
}
