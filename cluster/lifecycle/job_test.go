package lifecycle

import (
	"context"
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/jobstest"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// faultyMetadata rejects the listings or the deletions of a bucket with a permanent error.
type faultyMetadata struct {
	shardmove.Metadata
	failListings, failDeletions *atomic.Bool
}

func (m faultyMetadata) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if q.GetListVersions() != nil && m.failListings.Load() {
		return nil, kind.New(kind.Corrupt, "bad record")
	}
	return m.Metadata.Query(ctx, group, q)
}

func (m faultyMetadata) Apply(ctx context.Context, group uint32, c *metapb.Command) (*metapb.Result, error) {
	if c.GetDeleteVersion() != nil && m.failDeletions.Load() {
		return nil, kind.New(kind.Corrupt, "bad record")
	}
	return m.Metadata.Apply(ctx, group, c)
}

// A scan completes even if it has to skip a bucket or an object. The job must still be reported.
func TestFailingBucketIsReportedUntilScanSucceeds(t *testing.T) {
	for _, listing := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newFixture(t, metapb.Versioning_UNVERSIONED, `<Expiration><Days>1</Days></Expiration>`)
			w.now = time.Now()
			w.put(metapb.Versioning_UNVERSIONED, "old", "v1", 2*day, false)
			m := faultyMetadata{w.groups, new(atomic.Bool), new(atomic.Bool)}
			m.failListings.Store(listing)
			m.failDeletions.Store(!listing)
			r, err := New(Config{Metadata: m, Interval: time.Hour, Day: day})
			if err != nil {
				t.Fatal(err)
			}
			runner := jobs.New(jobstest.Leader(func(uint32) bool { return true }), r.cfg.Logger)
			before, restart := context.WithTimeout(t.Context(), 10*time.Minute)
			defer restart()
			runner.Run(before, r.Job())
			// The failure must survive a restart or a change of the leader.
			runner = jobs.New(jobstest.Leader(func(uint32) bool { return true }), r.cfg.Logger)
			go runner.Run(t.Context(), r.Job())
			time.Sleep(20 * time.Minute)
			if s := runner.Statuses()[0]; s.State != jobs.Failing || !strings.HasPrefix(s.LastError, "bucket b: ") || r.Stats().Walks != 1 {
				t.Errorf("with the fault: %+v, %+v", s, r.Stats())
			}
			m.failListings.Store(false)
			m.failDeletions.Store(false)
			time.Sleep(time.Hour)
			if s := runner.Statuses()[0]; s.State != jobs.Idle || s.LastError != "" || s.LastSuccess.IsZero() || w.remainingVersions() != "" {
				t.Errorf("after the next scan: %+v, remaining versions %q", s, w.remainingVersions())
			}
		})
	}
}

func TestCursorOfEarlierReleaseIsResumed(t *testing.T) {
	w := newFixture(t, metapb.Versioning_UNVERSIONED, `<Expiration><Days>3</Days></Expiration>`)
	w.put(metapb.Versioning_UNVERSIONED, "a", "v1", 4*day, false)
	w.put(metapb.Versioning_UNVERSIONED, "b", "v2", 4*day, false)
	stored := `{"began_ms":1000000000,"done":false,"bucket":"b","id":"YgAAAAAAAAAAAAAAAAAAAA==","phase":"versions","key":"a"}`
	if err := documents.Put(t.Context(), w, "lifecycle", "group-00001", json.RawMessage(stored)); err != nil {
		t.Fatal(err)
	}
	w.checkResult(w.scanOnce(), Stats{Scanned: 1, Expired: 1, Walks: 1}, "a/v1")
}
