package trace

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/audit"
	"holdfast/internal/id"
)

func newRequest(status int, took time.Duration) *Request {
	return &Request{Audit: &audit.Entry{
		User: "arn:aws:iam::123456789012:user/ann", AccessKey: "ANNKEY",
		API: &audit.API{Name: "GetObject", Bucket: "photos", StatusCode: status, TookNS: audit.Nanoseconds(took)},
	}}
}

func TestOverlappingPhasesAddUpToDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, span := Start(t.Context())
		authorizing := FromContext(ctx).Enter(Authorization)
		time.Sleep(time.Second)
		first, second := span.Enter(Metadata), span.Enter(Metadata)
		time.Sleep(2 * time.Second)
		first.Leave()
		second.Leave()
		authorizing.Leave()
		fast, abandoned := id.Drive{1}, id.Drive{2}
		waiting := span.Enter(Drives)
		time.Sleep(16 * time.Second) // no drive has work yet
		done := span.StartDriveCall(fast)
		span.StartDriveCall(abandoned)
		time.Sleep(4 * time.Second)
		done()
		waiting.Leave()
		time.Sleep(8 * time.Second)
		want := "other 24s, drives 4s (slowest " + abandoned.String() + " 12s), metadata 2s, authorization 1s"
		if got := span.phases(31 * time.Second).String(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	})
}

func TestNoAllocationsWithoutListener(t *testing.T) {
	hub, ctx := new(Hub), t.Context()
	s, _ := hub.Subscribe(Filter{})
	s.Close()
	if n := testing.AllocsPerRun(10, func() {
		span := FromContext(ctx)
		span.Enter(Metadata).Leave()
		span.StartLeaderCall("peer")()
		if hub.HasListeners() || hub.ShouldPublish(200, time.Millisecond) || hub.ShouldPublish(404, time.Millisecond) {
			t.Error("the hub wants an ordinary request although it has no listener")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestFilterSelectsRequests(t *testing.T) {
	for _, c := range []struct {
		filter Filter
		status int
		want   bool
	}{
		{Filter{}, 200, true},
		{Filter{Errors: true}, 304, false},
		{Filter{Errors: true}, 403, true},
		{Filter{SlowerThan: time.Second}, 200, true},
		{Filter{SlowerThan: time.Second + 1}, 200, false},
		{Filter{Bucket: "photos", User: "ann"}, 200, true},
		{Filter{Bucket: "photo"}, 200, false},
		{Filter{User: "ANNKEY"}, 200, true},
		{Filter{User: "bob"}, 200, false},
	} {
		if got := c.filter.matches(newRecord(newRequest(c.status, time.Second), time.Now())); got != c.want {
			t.Errorf("%+v, status %d: got %v", c.filter, c.status, got)
		}
	}
}

func TestFullQueueCountsDroppedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hub Hub
		s, _ := hub.Subscribe(Filter{})
		for range maxQueued + 7 {
			hub.Publish(newRequest(200, 0))
		}
		received, dropped := 0, int64(0)
		for range maxQueued/MaxBatch + 1 {
			b, err := s.Take(t.Context(), time.Second)
			if err != nil {
				t.Fatal(err)
			}
			received, dropped = received+len(b.Entries), dropped+b.Dropped
		}
		if received != maxQueued || dropped != 7 {
			t.Errorf("received %d and dropped %d, want %d and 7", received, dropped, maxQueued)
		}
	})
}

func TestListenersAreLimitedAndEndWithHub(t *testing.T) {
	var hub Hub
	var last *Subscription
	for range MaxSubscriptions {
		last, _ = hub.Subscribe(Filter{})
	}
	if _, err := hub.Subscribe(Filter{}); !errors.Is(err, ErrTooManyListeners) {
		t.Errorf("one more listener: %v", err)
	}
	last.Close()
	last, err := hub.Subscribe(Filter{})
	if err != nil {
		t.Fatal(err)
	}
	hub.Close()
	if _, err := last.Take(t.Context(), time.Hour); !errors.Is(err, ErrClosed) {
		t.Errorf("Take after Close: %v", err)
	}
}

func TestHistoryKeepsSlowestOfEachClassForAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hub Hub
		offer := func(status int, took time.Duration) {
			if hub.ShouldPublish(status, took) {
				hub.Publish(newRequest(status, took))
			}
		}
		offer(503, 1)
		for i := range time.Duration(100) {
			offer(403, time.Millisecond)
			offer(200, i*10*time.Millisecond)
		}
		if all, _ := hub.Recent(&Query{}); len(all) != 1+2*maxRecordsPerClass {
			t.Errorf("%d requests were retained, want %d", len(all), 1+2*maxRecordsPerClass)
		}
		if slow, _ := hub.Recent(&Query{Filter: Filter{SlowerThan: 970 * time.Millisecond}}); len(slow) != maxRecordsPerClass {
			t.Errorf("only %d of the slowest requests were retained", len(slow))
		}
		time.Sleep(time.Minute)
		offer(500, 1)
		if later, _ := hub.Recent(&Query{Since: time.Now().Add(-time.Second)}); len(later) != 1 || later[0].Status != 500 {
			t.Errorf("last second: %+v", later)
		}
		time.Sleep(time.Hour)
		if all, _ := hub.Recent(&Query{}); len(all) != 0 {
			t.Errorf("%d requests remain after an hour", len(all))
		}
	})
}
