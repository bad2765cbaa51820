package replicator

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/cluster/outbox"
	"holdfast/internal/testsupport/jobstest"
	"holdfast/internal/testsupport/metatest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// fakeStore is a bucket that replicates to the target "dr". Enqueued versions are delivered
// immediately.
type fakeStore struct {
	Store
	versions []object.VersionEntry // newest first
	posted   []object.VersionEntry
	onPost   func()
	idle     bool // the bucket has no rules
	outboxes func() []*metapb.Outbox
}

// addVersions adds versions of a key. Their IDs end in an index, where 0 is the newest.
func (s *fakeStore) addVersions(key string, count int) {
	for n := range count {
		s.versions = append(s.versions, object.VersionEntry{ListEntry: object.ListEntry{Key: key, Size: 1}, VersionID: fmt.Sprint(key, "-", n)})
	}
}

func (s *fakeStore) HeadBucket(context.Context, string) (object.BucketInfo, error) {
	if s.idle {
		return object.BucketInfo{}, nil
	}
	return object.BucketInfo{Documents: map[string][]byte{object.DocumentReplicaStore: []byte("dr"), object.DocumentReplication: []byte(
		`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter/><Status>Enabled</Status><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>` +
			`<Destination><Bucket>arn:aws:s3:::bucket</Bucket></Destination></Rule></ReplicationConfiguration>`)}}, nil
}

func (s *fakeStore) ListVersions(_ context.Context, r object.ListVersionsRequest) (object.VersionsPage, error) {
	from := slices.IndexFunc(s.versions, func(e object.VersionEntry) bool { return e.Key > r.KeyAfter })
	if r.VersionAfter != "" {
		from, _ = strconv.Atoi(r.VersionAfter)
	}
	if from < 0 {
		return object.VersionsPage{}, nil
	}
	to := min(from+r.Limit, len(s.versions))
	return object.VersionsPage{Entries: slices.Clone(s.versions[from:to]), More: to < len(s.versions), NextVersion: strconv.Itoa(to)}, nil
}

func (s *fakeStore) QueueForReplication(_ context.Context, _, _ string, versions []object.VersionEntry) error {
	s.posted = append(s.posted, versions...)
	if s.onPost != nil {
		s.onPost()
	}
	return nil
}

func (s *fakeStore) EventsStatus(context.Context) (object.EventsStatus, error) {
	if s.outboxes != nil {
		return object.EventsStatus{Outboxes: s.outboxes()}, nil
	}
	return object.EventsStatus{}, nil
}

func (s *fakeStore) Usage(context.Context, string) (object.Usage, error) {
	return object.Usage{Versions: int64(len(s.versions))}, nil
}

// startScan returns a Scanner with a new scan. Its clock advances by one minute on every read.
func (s *fakeStore) startScan(t *testing.T) *Scanner {
	t.Helper()
	now := time.Unix(1_800_000_000, 0)
	all, err := NewScanner(ScannerConfig{Store: s, Metadata: metatest.New(1), Now: func() time.Time { now = now.Add(time.Minute); return now }})
	if err == nil {
		err = all.Begin(t.Context(), "bucket", true)
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// runToCompletion runs rounds until the scan ends and returns the largest number of versions
// enqueued in one round.
func (s *fakeStore) runToCompletion(t *testing.T, scanner *Scanner) (maxPerRound int) {
	t.Helper()
	for range 100 {
		before := len(s.posted)
		if err := scanner.runRound(t.Context()); err != nil {
			t.Fatal(err)
		}
		maxPerRound = max(maxPerRound, len(s.posted)-before)
		scans, err := scanner.Scans(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if !scans[0].Ended.IsZero() {
			return maxPerRound
		}
	}
	t.Fatal("the scan did not finish")
	return 0
}

// TestKeyWithManyVersionsFitsOutbox checks that the versions of one key are enqueued in batches.
// They share one outbox, and an overflow would cause endless rescans.
func TestKeyWithManyVersionsFitsOutbox(t *testing.T) {
	slowtest.Integration(t)
	s := &fakeStore{}
	s.addVersions("a", 2)
	s.addVersions("b", 2*outbox.MaxEventsPerOutbox+1)
	s.addVersions("c", 3)
	if most := s.runToCompletion(t, s.startScan(t)); most > outbox.MaxEventsPerOutbox/2 {
		t.Errorf("%d versions were enqueued in one round", most)
	}
	var older *object.VersionEntry
	seen := map[string]bool{}
	for i := range s.posted {
		v := &s.posted[i]
		if older != nil && older.Key == "b" && v.Key == "b" {
			if was, _ := strconv.Atoi(older.VersionID[2:]); v.VersionID != fmt.Sprint("b-", was-1) {
				t.Fatalf("%s comes after %s", v.VersionID, older.VersionID)
			}
		}
		older, seen[v.VersionID] = v, true
	}
	if len(seen) != len(s.versions) || len(s.posted) != len(s.versions) {
		t.Errorf("%d of %d versions were enqueued, in %d events", len(seen), len(s.versions), len(s.posted))
	}
}

// TestRuleChangeRestartsScan checks that rules set during a scan are applied to all keys.
func TestRuleChangeRestartsScan(t *testing.T) {
	s := &fakeStore{}
	for n := range 3 * scanPageSize {
		s.addVersions(fmt.Sprintf("%05d", n), 1)
	}
	all := s.startScan(t)
	earlier := 0
	s.onPost = func() {
		if earlier == 0 && len(s.posted) > scanPageSize {
			earlier = len(s.posted)
			if err := all.Begin(t.Context(), "bucket", true); err != nil {
				t.Error(err)
			}
		}
	}
	s.runToCompletion(t, all)
	if n := len(s.posted) - earlier; earlier == 0 || n != len(s.versions) {
		t.Errorf("%d of %d versions were enqueued for the new rules", n, len(s.versions))
	}
}

// TestScanRecordOutlivesRemovedRules checks that new rules trigger a scan for versions left pending
// by rules that were removed.
func TestScanRecordOutlivesRemovedRules(t *testing.T) {
	s := &fakeStore{idle: true}
	s.addVersions("k", 1)
	all := s.startScan(t)
	s.runToCompletion(t, all)
	s.idle = false
	if err := all.Begin(t.Context(), "bucket", false); err != nil {
		t.Fatal(err)
	}
	s.runToCompletion(t, all)
	if len(s.posted) != 1 {
		t.Errorf("%d versions were enqueued", len(s.posted))
	}
}

// A scan waits while its outbox is full. It is stalled only if the target accepts nothing.
func TestScanStallsOnlyWithoutDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeStore{}
		for n := range 2 * maxQueuedEvents {
			s.addVersions(fmt.Sprintf("%05d", n), 1)
		}
		var delivered atomic.Uint64
		s.outboxes = func() []*metapb.Outbox { // new writes keep the outbox full
			return []*metapb.Outbox{{BucketName: "bucket", Target: "dr", First: delivered.Load(), Next: delivered.Load() + uint64(len(s.posted))}}
		}
		scanner := s.startScan(t)
		scanner.cfg.PollInterval = time.Minute
		runner := jobs.New(jobstest.Leader(func(uint32) bool { return true }), slog.New(slog.DiscardHandler))
		go runner.Run(t.Context(), scanner.Job())
		for range 24 {
			delivered.Add(1)
			time.Sleep(30 * time.Minute)
		}
		if got := runner.Statuses()[0]; got.State != jobs.Running || got.Done < maxQueuedEvents || got.Total != 2*maxQueuedEvents {
			t.Errorf("with a slow target: %+v", got)
		}
		time.Sleep(7 * time.Hour)
		if got := runner.Statuses()[0]; got.State != jobs.Stalled || got.SecondsLeft != 0 {
			t.Errorf("with an offline target: %+v", got)
		}
	})
}

func (*fakeStore) TracksDeliveries() bool { return true }
