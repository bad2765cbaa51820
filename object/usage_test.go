package object

import (
	"bytes"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

func (s *testStore) usage() Usage {
	s.t.Helper()
	u, err := s.Usage(s.t.Context(), "b")
	must(s.t, err)
	return u
}

func TestUsageIsExact(t *testing.T) {
	s := newStore(t)
	for i := range 20 {
		s.put(fmt.Sprint("k", i), s.randomBytes(1000+i), nil)
	}
	s.put("k1", s.randomBytes(100_000), newCustomerKey(t, 3))
	if got, want := s.usage(), (Usage{Objects: 20, Versions: 20, Bytes: 20*1000 + 190 - 1001 + 100_000}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	s.setVersioning(metapb.Versioning_ENABLED)
	s.put("k1", s.randomBytes(10), nil)
	_, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k2"})
	must(t, err)
	if got := s.usage(); got.Objects != 19 || got.Versions != 21 || got.DeleteMarkers != 1 {
		t.Errorf("%+v", got)
	}
	s.listAllVersions(7, true)
	if got := s.usage(); got != (Usage{}) {
		t.Errorf("an empty bucket has %+v", got)
	}
}

// TestUsageByWriterIsExact checks that each writer is charged for exactly the existing versions
// that it stored.
func TestUsageByWriterIsExact(t *testing.T) {
	s := newStore(t)
	put := func(writer, key string, size int) {
		t.Helper()
		_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: key, Body: bytes.NewReader(s.randomBytes(size)), Size: int64(size), Attributes: Attributes{Writer: writer}})
		must(t, err)
	}
	check := func(want map[string]Usage) {
		t.Helper()
		all, got, err := s.UsageByWriter(t.Context(), "b")
		must(t, err)
		if !maps.Equal(got, want) || all != s.usage() {
			t.Errorf("%+v of %+v, want %+v of %+v", got, all, want, s.usage())
		}
	}
	for i := range 20 {
		put("anna", fmt.Sprint("k", i), 1000)
	}
	put("ben", "k1", 300)
	put("", "k2", 300) // no writer, as in older releases
	check(map[string]Usage{"anna": {Objects: 18, Versions: 18, Bytes: 18_000}, "ben": {Objects: 1, Versions: 1, Bytes: 300}})

	s.setVersioning(metapb.Versioning_ENABLED)
	put("ben", "k3", 50)
	check(map[string]Usage{"anna": {Objects: 17, Versions: 18, Bytes: 18_000}, "ben": {Objects: 2, Versions: 2, Bytes: 350}})
	u, err := s.CreateUpload(t.Context(), CreateUploadRequest{Bucket: "b", Key: "parts", Attributes: Attributes{Writer: "cleo"}})
	must(t, err)
	p, err := s.PutPart(t.Context(), PartRequest{Bucket: "b", Key: "parts", UploadID: u.UploadID, Number: 1, Body: bytes.NewReader(s.randomBytes(70)), Size: 70})
	must(t, err)
	_, err = s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: "parts", UploadID: u.UploadID, Parts: []CompletePart{{Number: 1, ETag: p.ETag}}})
	must(t, err)
	check(map[string]Usage{"anna": {Objects: 17, Versions: 18, Bytes: 18_000}, "ben": {Objects: 2, Versions: 2, Bytes: 350}, "cleo": {Objects: 1, Versions: 1, Bytes: 70}})
	s.listAllVersions(24, true)
	check(map[string]Usage{})
}

// TestWriterIsNotRecordedBeforeUpgrade checks that writers are omitted while older nodes, which do
// not track them, are in the cluster.
func TestWriterIsNotRecordedBeforeUpgrade(t *testing.T) {
	s := newStore(t)
	level := release.Writers - 1
	s.cfg.Level = func() release.Level { return level }
	_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(s.randomBytes(5)), Size: 5, Attributes: Attributes{Writer: "anna"}})
	must(t, err)
	level++
	if _, got, err := s.UsageByWriter(t.Context(), "b"); err != nil || len(got) > 0 {
		t.Errorf("%+v, %v", got, err)
	}
}

// TestQuotaTransferWaitTimesOut checks that a write does not wait indefinitely for quota, because
// the orphan sweep would eventually delete its uncommitted shards.
func TestQuotaTransferWaitTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		must(t, s.SetQuota(t.Context(), "b", int64(s.cfg.Metadata.Groups())*10))
		s.quotas.quotaLock <- struct{}{} // simulate a transfer that is stuck on an unresponsive group
		began := time.Now()
		_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(s.randomBytes(11)), Size: 11})
		if took := time.Since(began); !kind.Is(err, kind.Unavailable) || took > time.Minute {
			t.Errorf("%v after %s", err, took)
		}
		<-s.quotas.quotaLock
		s.put("k", s.randomBytes(11), nil)
	})
}

// TestQuotaIsEnforcedAndFullyUsable writes keys in all groups until the quota is exhausted.
func TestQuotaIsEnforcedAndFullyUsable(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		s.put("before", s.randomBytes(500), nil)
		const quota, size = 20_000, 300
		must(t, s.SetQuota(t.Context(), "b", quota))
		var refused atomic.Int64
		var stored atomic.Value
		var all sync.WaitGroup
		for w := range 8 {
			all.Go(func() {
				for i := range 20 {
					body := make([]byte, size)
					key := fmt.Sprint(w, "-", i)
					_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: key, Body: bytes.NewReader(body), Size: size})
					switch {
					case err == nil:
						stored.Store(key)
					case kind.Is(err, kind.QuotaExceeded):
						refused.Add(1)
					default:
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		u := s.usage()
		if u.Bytes > quota || u.Bytes <= quota-size || u.Quota != quota || refused.Load() == 0 {
			t.Errorf("%d refused; %+v", refused.Load(), u)
		}
		_, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: stored.Load().(string)})
		must(t, err)
		s.put("after", make([]byte, size), nil)
		must(t, s.SetQuota(t.Context(), "b", 100))
		_, err = s.Put(t.Context(), PutRequest{Bucket: "b", Key: "more", Body: bytes.NewReader([]byte{1}), Size: 1})
		wantKind(t, err, kind.QuotaExceeded)
		must(t, s.SetQuota(t.Context(), "b", 0))
		s.put("more", s.randomBytes(50_000), nil)
		if s.countShards() != 6 {
			t.Errorf("got %d shards; rejected writes were not cleaned up", s.countShards())
		}
	})
}
