package growth

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"holdfast/internal/testsupport/metatest"
)

func TestDailyRecordingAndRetention(t *testing.T) {
	groups, now, buckets := metatest.New(1), time.Date(2026, 11, 1, 23, 50, 0, 0, time.UTC), []Bucket{{"small", 1, 1, 10, 0}, {"large", 2, 3, 100, 0}}
	recorder := func() *Recorder {
		r, err := New(Config{
			Metadata: groups, Now: func() time.Time { return now },
			BucketUsage: func(context.Context) ([]Bucket, error) { return append([]Bucket(nil), buckets...), nil },
			Capacity:    func(context.Context) (Capacity, error) { return Capacity{Usable: 1000, Free: 900}, nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	r := recorder()
	for n := range 40 * 24 { // one iteration per hour
		if n%50 == 0 {
			r = recorder() // simulate a leader change
		}
		if err := r.sample(t.Context()); err != nil {
			t.Fatal(err)
		}
		now = now.Add(time.Hour)
		buckets[1].Bytes++
	}
	days, err := r.Days(t.Context())
	if err != nil || len(days) != retentionDays {
		t.Fatalf("%d days, %v", len(days), err)
	}
	last := days[len(days)-1]
	if want := now.Add(-time.Hour).Truncate(24 * time.Hour); !last.At.Truncate(24 * time.Hour).Equal(want) {
		t.Errorf("the last day is %s, want %s", last.At, want)
	}
	for i, d := range days {
		if i > 0 && d.At.Sub(days[i-1].At) > 25*time.Hour {
			t.Errorf("no day between %s and %s", days[i-1].At, d.At)
		}
		if d.Objects != 3 || d.Versions != 4 || d.Bytes != 10+d.Buckets["large"] || d.Buckets["small"] != 10 || d.Free != 900 {
			t.Errorf("%+v", d)
		}
	}
	if now := r.Buckets(); len(now) != 2 || now[0].Name != "large" {
		t.Errorf("now: %+v", now)
	}
}

func TestOnlyLargestBucketsAreRecorded(t *testing.T) {
	all := make([]Bucket, maxBuckets+3)
	for i := range all {
		all[i] = Bucket{fmt.Sprint(i), 1, 2, int64(len(all) - i), 5}
	}
	largest, others := SplitLargest(all, maxBuckets)
	if len(largest) != maxBuckets || others != (Bucket{"", 3, 6, 3 + 2 + 1, 15}) {
		t.Errorf("%d, %+v", len(largest), others)
	}
	if largest, others = SplitLargest(all[:2], 5); len(largest) != 2 || others != (Bucket{}) {
		t.Errorf("%d, %+v", len(largest), others)
	}
	full := Day{Buckets: map[string]int64{}}
	for _, b := range all[:maxBuckets] {
		full.Buckets[b.Name] = b.Bytes
	}
	if _, known := full.BucketBytes("a small one"); known {
		t.Error("the size of an omitted bucket should be unknown")
	}
	if n, known := full.BucketBytes("0"); !known || n != all[0].Bytes {
		t.Errorf("%d, %t", n, known)
	}
	if n, known := (&Day{}).BucketBytes("later"); n != 0 || !known {
		t.Error("a bucket that did not exist should have size 0")
	}
}

func TestRatePredictsFullDate(t *testing.T) {
	at := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	day := func(n int, bytes, usable, free int64) *Day {
		return &Day{At: at.AddDate(0, 0, n), Bytes: bytes, Capacity: Capacity{usable, free}}
	}
	for name, c := range map[string]struct {
		then, now *Day
		rate      int64
		full      time.Time
	}{
		"10 a day, 800 left":           {day(0, 100, 1000, 900), day(10, 200, 1000, 800), 10, at.AddDate(0, 0, 90)},
		"with more drives":             {day(0, 100, 1000, 900), day(10, 200, 2000, 1800), 10, at.AddDate(0, 0, 190)},
		"it shrinks":                   {day(0, 200, 1000, 800), day(10, 100, 1000, 900), -10, time.Time{}},
		"drives are away":              {day(0, 100, 1000, 900), day(10, 200, 0, 0), 10, time.Time{}},
		"drives were away":             {day(0, 100, 0, 0), day(10, 200, 1000, 800), 10, time.Time{}},
		"the same moment":              {day(0, 100, 1000, 900), day(0, 100, 1000, 900), 0, time.Time{}},
		"in more than a hundred years": {day(0, 0, 1e12, 1e12), day(10, 10, 1e12, 1e12-10), 1, time.Time{}},
	} {
		if rate, full := Rate(c.then, c.now); rate != c.rate || !full.Equal(c.full) {
			t.Errorf("%s: %d a day, full at %s", name, rate, full)
		}
	}
}

func TestFailedSampleRecordsNothing(t *testing.T) {
	groups := metatest.New(1)
	r, err := New(Config{
		Metadata: groups, Now: time.Now,
		BucketUsage: func(context.Context) ([]Bucket, error) { return nil, errors.New("a group has no leader") },
		Capacity:    func(context.Context) (Capacity, error) { return Capacity{}, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.sample(t.Context()); err == nil {
		t.Error("no error")
	}
	if days, err := r.Days(t.Context()); err != nil || len(days) != 0 {
		t.Errorf("%+v, %v", days, err)
	}
}
