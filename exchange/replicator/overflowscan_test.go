package replicator

import (
	"fmt"
	"testing"
	"time"

	"holdfast/object"
	"holdfast/proto/metapb"
)

// The outbox overflows in every third round, and loses the events that the scan enqueued last.
func TestScanFinishesDespiteRepeatedOverflows(t *testing.T) {
	s := &fakeStore{}
	for n := range 4 * maxQueuedEvents {
		s.addVersions(fmt.Sprintf("%05d", n), 1)
	}
	scanner := s.startScan(t)
	box := &metapb.Outbox{BucketName: "bucket", Target: "dr"}
	s.outboxes = func() []*metapb.Outbox { return []*metapb.Outbox{box} }
	delivered, enqueued := map[string]bool{}, 0
	for round := 1; len(delivered) < len(s.versions); round++ {
		if round > 20 {
			t.Fatalf("%d of %d versions were delivered after %d events", len(delivered), len(s.versions), enqueued)
		}
		if err := scanner.runRound(t.Context()); err != nil {
			t.Fatal(err)
		}
		if enqueued += len(s.posted); round%3 == 0 {
			box.DroppedMs, s.posted = scanner.cfg.Now().UnixMilli(), nil
		}
		for i := range s.posted {
			delivered[s.posted[i].VersionID] = true
		}
		s.posted = nil
	}
	// The events of clients for the keys that the scan had passed are still missing.
	for round := 0; len(s.posted) == 0 || s.posted[len(s.posted)-1].Key > "20000"; round++ {
		if round > 5 {
			t.Fatal("the scan was not repeated")
		}
		if err := scanner.runRound(t.Context()); err != nil {
			t.Fatal(err)
		}
		if len(scanner.Lags()) == 0 {
			t.Fatal("the target is reported as up to date")
		}
	}
}

// Events that are still queued at an overflow may have been dropped, so they do not confirm a position.
func TestCheckpointFollowsOldestQueuedEvent(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(1_800_000_000+second, 0).UTC() }
	s := Scan{Began: at(0), Since: at(0), Reopening: &Reopening{}}
	for _, step := range []struct {
		now, oldest, enqueued int64
		after                 string
	}{{10, 9, 1, "a"}, {20, 9, 2, "b"}, {30, 19, 3, "c"}, {40, 31, 4, "d"}} {
		s.After, s.Enqueued = step.after, step.enqueued
		s.updateFromQueue(queueState{events: 1, oldest: at(step.oldest)}, time.Time{}, at(step.now))
	}
	s.updateFromQueue(queueState{events: 1, oldest: at(45), dropped: at(49)}, at(31), at(50))
	if s.After != "a" || s.Enqueued != 1 || s.Reopening == nil || s.Repeat == nil || s.Repeat.ChangedSince != at(31).Add(-maxClockSkew) {
		t.Errorf("after the overflow: %+v, %+v", s, s.Repeat)
	}
}

func TestRecoverySelectsVersions(t *testing.T) {
	since := time.Unix(1_800_000_000, 0)
	before, after := since.Add(-time.Second), since.Add(time.Second)
	for _, c := range []struct {
		state    object.ReplicationState
		modified time.Time
		want     bool
	}{
		{object.ReplicationState{Status: "COMPLETED"}, after, false},
		{object.ReplicationState{Status: "COMPLETED", Changed: before, Rotated: before}, before, false},
		{object.ReplicationState{Status: "COMPLETED", Changed: after}, before, true},
		{object.ReplicationState{Status: "PENDING", Targets: []string{"other"}}, before, true},
		{object.ReplicationState{Status: "PENDING", Targets: []string{"dr"}}, before, false},
		{object.ReplicationState{Status: "PENDING", Targets: []string{"dr"}, Changed: after}, before, true},
		{object.ReplicationState{Status: "FAILED"}, before, true},
		{object.ReplicationState{Status: "REPLICA"}, after, false},
		{object.ReplicationState{Status: "REPLICA", Changed: after}, before, true},
		{object.ReplicationState{Status: "REPLICA", Rotated: before}, before, true},
		{object.ReplicationState{}, before, false},
		{object.ReplicationState{}, after, true},
	} {
		v := &object.VersionEntry{ListEntry: object.ListEntry{Modified: c.modified}, Replication: &c.state}
		if got := (&Recovery{ChangedSince: since}).needsEvent(v, "dr"); got != c.want {
			t.Errorf("%+v, modified at %v: got %t", c.state, c.modified, got)
		}
	}
}

// A node with a fast clock has stamped an earlier drop, so the time of the last drop does not change.
func TestScanDetectsDropWithEarlierTimestamp(t *testing.T) {
	s := &fakeStore{}
	for n := range 2 * maxQueuedEvents {
		s.addVersions(fmt.Sprintf("%05d", n), 1)
	}
	scanner := s.startScan(t)
	fast := &metapb.Outbox{BucketName: "bucket", Target: "dr", Dropped: 1, DroppedMs: scanner.cfg.Now().Add(24 * time.Hour).UnixMilli()}
	box := &metapb.Outbox{BucketName: "bucket", Target: "dr"}
	s.outboxes = func() []*metapb.Outbox { return []*metapb.Outbox{fast, box} }
	delivered := map[string]bool{}
	for range 10 {
		if err := scanner.runRound(t.Context()); err != nil {
			t.Fatal(err)
		}
		if box.Dropped == 0 {
			box.Dropped, box.DroppedMs, s.posted = uint64(len(s.posted)), scanner.cfg.Now().UnixMilli(), nil
		}
		for i := range s.posted {
			delivered[s.posted[i].VersionID] = true
		}
		s.posted = nil
	}
	if lags := scanner.Lags(); len(delivered) != len(s.versions) || len(lags) > 0 {
		t.Errorf("%d of %d versions were delivered, and the lags are %v", len(delivered), len(s.versions), lags)
	}
}

func TestChangedDropCountStartsOneRecovery(t *testing.T) {
	now := time.Unix(1_800_000_000, 0).UTC()
	for count, want := range map[uint64]bool{0: false, 4: true, 5: false, 6: true} {
		s := Scan{Began: now, Ended: now, Delivered: now, Dropped: 5}
		q := queueState{oldest: now, dropCount: count}
		if s.updateFromQueue(q, now, now); (s.Recovery != nil) != want || s.Dropped != count {
			t.Errorf("after the count changed from 5 to %d: %+v", count, s)
		}
		if s.updateFromQueue(q, now, now) {
			t.Errorf("the unchanged count %d changed the scan: %+v", count, s)
		}
	}
}

// The outbox retains the event of a large object, and has removed many later events.
func TestScanContinuesPastRetainedEvent(t *testing.T) {
	s := &fakeStore{}
	s.addVersions("key", 1)
	scanner := s.startScan(t)
	s.outboxes = func() []*metapb.Outbox {
		return []*metapb.Outbox{{BucketName: "bucket", Target: "dr", Retained: []uint64{1}, First: 2 * maxQueuedEvents, Next: 2 * maxQueuedEvents, OldestMs: 1}}
	}
	for range 3 {
		if err := scanner.runRound(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if len(s.posted) != 1 || len(scanner.Lags()) == 0 {
		t.Errorf("the scan enqueued %d versions, and reports the lags %v; want one of each", len(s.posted), scanner.Lags())
	}
}
