package replicator_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/bucket/replication"
	"holdfast/proto/metapb"
)

// overflow drops all queued replication events, by filling the outboxes with an event for a key
// that does not exist.
func (s *site) overflow(t *testing.T) {
	t.Helper()
	filler := &metapb.Event{Name: "Replica:Put", Key: "filler", TimeMs: time.Now().UnixMilli(), Source: &metapb.EventSource{Bucket: "bucket"}}
	for group := uint32(1); group <= s.Meta.Groups(); group++ {
		a, err := s.Meta.Query(t.Context(), group, &metapb.Query{Op: &metapb.Query_ListOutboxes{ListOutboxes: &metapb.ListOutboxes{}}})
		must(t, err)
		for _, box := range a.Outboxes {
			for n := box.Len(); box.Target == "other" && n > 0; n-- { // each command shrinks the outbox by one event
				post := &metapb.PostEvents{Target: "other", Events: []*metapb.Event{filler}, Keep: 1}
				_, err := s.Meta.Apply(t.Context(), group, &metapb.Command{NowMs: time.Now().UnixMilli(), Bucket: box.Bucket, Op: &metapb.Command_PostEvents{PostEvents: post}})
				must(t, err)
			}
		}
	}
}

// TestOverflowResendsOnlyChanges drops the events for every kind of change.
func TestOverflowResendsOnlyChanges(t *testing.T) {
	a, b := newSSECPair(t, false)
	for _, key := range []string{"tagged", "held", "deleted", "same1", "same2", "same3"} {
		a.put(t, key, "x", minio.PutObjectOptions{})
		a.awaitStatus(t, key, replication.Completed, "")
	}
	a.putSSEC(t, "rotated", oldKey)
	a.awaitStatus(t, "rotated", replication.Completed, "")
	a.waitForScan(t)

	var offline atomic.Bool
	var unchanged atomic.Int64
	offline.Store(true)
	b.intercept(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/same") {
			unchanged.Add(1)
		}
		if offline.Load() {
			unavailable(w, r)
			return
		}
		b.API.ServeHTTP(w, r)
	})
	a.setTag(t, "tagged", "new")
	a.setHold(t, "held", true)
	must(t, a.RemoveObject(t.Context(), "bucket", "deleted", minio.RemoveObjectOptions{}))
	a.RotateCustomerKey(t, "bucket", "rotated", oldKey, newKey)
	for n := range 3 {
		a.put(t, fmt.Sprint("new", n), "x", minio.PutObjectOptions{})
		a.overflow(t)
		waitFor(t, "the scanner has noticed the overflow", func() bool {
			scans, err := a.scanner.Scans(t.Context())
			return err == nil && scans[0].Delivered.IsZero() && !scans[0].Ended.IsZero()
		})
	}
	a.awaitStatus(t, "rotated", replication.Pending, "")
	offline.Store(false)
	a.waitForScan(t)

	if n := unchanged.Load(); n > 0 {
		t.Errorf("%d requests concerned unchanged versions", n)
	}
	a.awaitStatus(t, "rotated", replication.Completed, "")
	if !b.opens(t, "rotated", newKey) {
		t.Error("the new key does not open the replica")
	}
	for _, s := range []*site{a, b} { // snapshot cannot read SSE-C versions
		info, err := s.Engine.Stat(t.Context(), "bucket", "rotated", "")
		must(t, err)
		must(t, s.RemoveObject(t.Context(), "bucket", "rotated", minio.RemoveObjectOptions{VersionID: info.VersionID}))
	}
	if x, y := a.snapshot(t), b.snapshot(t); !slices.Equal(x, y) {
		t.Errorf("the sites differ:\n%q\n%q", x, y)
	}
	if tally, err := a.scanner.Tally(t.Context(), "bucket", ""); err != nil || tally.Arrived != tally.Versions {
		t.Errorf("%+v, %v", tally, err)
	}
}
