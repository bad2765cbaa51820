package object

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

func (s *testStore) startUpload(key string) UploadInfo {
	s.t.Helper()
	u, err := s.CreateUpload(s.t.Context(), CreateUploadRequest{Bucket: "b", Key: key})
	must(s.t, err)
	return u
}

func (s *testStore) tryPart(u UploadInfo, number, size int) (PartInfo, error) {
	return s.PutPart(s.t.Context(), PartRequest{Bucket: "b", Key: u.Key, UploadID: u.UploadID, Number: number,
		Body: bytes.NewReader(make([]byte, size)), Size: int64(size)})
}

func (s *testStore) mustPart(u UploadInfo, number, size int) PartInfo {
	s.t.Helper()
	p, err := s.tryPart(u, number, size)
	must(s.t, err)
	return p
}

func (s *testStore) tryPut(key string, size int) error {
	_, err := s.Put(s.t.Context(), PutRequest{Bucket: "b", Key: key,
		Body: bytes.NewReader(make([]byte, size)), Size: int64(size)})
	return err
}

func (s *testStore) wantBytes(versions, uploads int64) {
	s.t.Helper()
	if u := s.usage(); u.Bytes != versions || u.UploadBytes != uploads {
		s.t.Fatalf("got %d bytes in versions and %d in uploads, want %d and %d",
			u.Bytes, u.UploadBytes, versions, uploads)
	}
}

// otherNode returns a second engine on the same drives that reaches the groups through m.
func (s *testStore) otherNode(m Metadata) *testStore {
	s.t.Helper()
	cfg, other := s.cfg, *s
	cfg.Metadata = m
	var err error
	other.Engine, err = New(cfg)
	must(s.t, err)
	return &other
}

func TestQuotaCountsIncompleteUploads(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		s.put("source", make([]byte, 20_000), nil)
		must(t, s.SetQuota(t.Context(), "b", 100_000))
		first, second := s.startUpload("first"), s.startUpload("second")
		s.mustPart(first, 1, 40_000)
		s.mustPart(second, 1, 30_000)

		shards := s.countShards()
		_, err := s.tryPart(second, 2, 10_001)
		wantKind(t, err, kind.QuotaExceeded)
		_, err = s.CopyPart(t.Context(), PartCopyRequest{Bucket: "b", Key: second.Key, UploadID: second.UploadID,
			Number: 2, Source: CopySource{Bucket: "b", Key: "source"}})
		wantKind(t, err, kind.QuotaExceeded)
		wantKind(t, s.tryPut("object", 10_001), kind.QuotaExceeded)
		if got := s.countShards(); got != shards {
			t.Errorf("rejected writes left %d shards", got-shards)
		}
		s.wantBytes(20_000, 70_000)

		// A replaced part counts once.
		_, err = s.tryPart(first, 1, 50_001)
		wantKind(t, err, kind.QuotaExceeded)
		part := s.mustPart(first, 1, 50_000)
		s.wantBytes(20_000, 80_000)

		// Completion needs no free space.
		_, err = s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: first.Key, UploadID: first.UploadID,
			Parts: []CompletePart{{Number: 1, ETag: part.ETag}}})
		must(t, err)
		s.wantBytes(70_000, 30_000)

		must(t, s.AbortUpload(t.Context(), "b", second.Key, second.UploadID))
		must(t, s.tryPut("object", 30_000))
		s.wantBytes(100_000, 0)
	})
}

func TestQuotaCountsUploadsFromLowerProtocolLevel(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		s.cfg.Level = func() release.Level { return release.Base }
		s.mustPart(s.startUpload("old"), 1, 900)
		must(t, s.SetQuota(t.Context(), "b", 1000))
		wantKind(t, s.tryPut("k", 101), kind.QuotaExceeded)
		must(t, s.tryPut("k", 100))
		s.wantBytes(100, 900)
	})
}

func TestQuotaBelowUsagePreventsRefill(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		for i := range 10 {
			must(t, s.tryPut(fmt.Sprint(i), 100))
		}
		must(t, s.SetQuota(t.Context(), "b", 500))
		for i := range 6 {
			wantKind(t, s.tryPut("0", 100), kind.QuotaExceeded)
			_, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: fmt.Sprint(i)})
			must(t, err)
		}
		must(t, s.tryPut("0", 100))
		wantKind(t, s.tryPut("1", 1), kind.QuotaExceeded)
	})
}

func TestConcurrentPartsFillQuotaExactly(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		must(t, s.SetQuota(t.Context(), "b", 10_000))
		var wg sync.WaitGroup
		for w := range 8 {
			u := s.startUpload(fmt.Sprint(w))
			wg.Go(func() {
				for n := range 20 {
					if _, err := s.tryPart(u, n+1, 100); err != nil && !kind.Is(err, kind.QuotaExceeded) {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		s.wantBytes(0, 10_000)
	})
}

func TestQuotaOvershootAcrossNodesIsLimited(t *testing.T) {
	for _, c := range []struct {
		name      string
		idle      time.Duration
		overshoot int64
	}{
		{"recent measurement", 0, 32_000 / quotaCreditDivisor},
		{"expired measurement", minMeasurementTTL, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			withFakeClock(t, func(t *testing.T) {
				s := newStore(t)
				must(t, s.SetQuota(t.Context(), "b", 32_000))
				u := s.startUpload("k")
				s.mustPart(u, 1, 100)
				s.otherNode(s.meta).mustPart(u, 2, 31_900)
				time.Sleep(c.idle)
				for n := range 20 {
					if _, err := s.tryPart(u, 3+n, 100); err != nil {
						wantKind(t, err, kind.QuotaExceeded)
					}
				}
				if got := s.usage().UploadBytes - 32_000; got < 0 || got > c.overshoot {
					t.Errorf("the quota is exceeded by %d bytes, want 0 to %d", got, c.overshoot)
				}
			})
		})
	}
}

// usageProbe counts usage queries, and blocks those to one group.
type usageProbe struct {
	Metadata
	queries atomic.Int64
	blocked atomic.Uint32
}

func (p *usageProbe) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if q.GetGetUsage() != nil {
		p.queries.Add(1)
		if group == p.blocked.Load() {
			<-ctx.Done()
			return nil, kind.Wrap(kind.Unavailable, ctx.Err(), "group %d has no leader", group)
		}
	}
	return p.Metadata.Query(ctx, group, q)
}

func TestWritesFarBelowQuotaShareOneMeasurement(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		probe := &usageProbe{}
		s := newStore(t)
		probe.Metadata = s.meta
		s = s.otherNode(probe)
		must(t, s.tryPut("no quota", 100))
		must(t, s.SetQuota(t.Context(), "b", 1<<30))
		for i := range 50 {
			must(t, s.tryPut(fmt.Sprint(i), 100))
		}
		if got, want := probe.queries.Load(), int64(s.meta.Groups()); got != want {
			t.Errorf("got %d usage queries, want %d", got, want)
		}
	})
}

func TestQuotaUsesEstimateForUnresponsiveGroup(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		probe := &usageProbe{}
		s := newStore(t)
		probe.Metadata = s.meta
		s = s.otherNode(probe)
		must(t, s.SetQuota(t.Context(), "b", 1000))
		u := s.startUpload("k")
		s.mustPart(u, 1, 300)
		s.mustPart(u, 2, 300)
		where, err := s.resolveTarget(t.Context(), "b", "k")
		must(t, err)
		probe.blocked.Store(where.group)
		other := s.startUpload("other")
		s.mustPart(other, 1, 400)
		_, err = s.tryPart(other, 2, 1)
		wantKind(t, err, kind.QuotaExceeded)
	})
}

func TestUsageSumsAllPagesOfUploads(t *testing.T) {
	s := newStore(t)
	const uploads = 1001 // one more than a page; the same key puts them in one group
	for range uploads {
		s.mustPart(s.startUpload("k"), 1, 3)
	}
	s.wantBytes(0, 3*uploads)
	all, _, err := s.UsageByWriter(t.Context(), "b")
	must(t, err)
	if all != s.usage() {
		t.Errorf("Writers returned %+v, want %+v", all, s.usage())
	}
}

func TestMultipartImportCountsOnce(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		multipart := func(n byte, size int) *Adoption {
			a := newTestAdoption(n, make([]byte, size))
			a.Key, a.Multipart, a.VerifyETag = fmt.Sprint(n), true, false
			a.Modified = time.Now() // the default is in the future of the fake clock
			return a
		}
		must(t, s.SetQuota(t.Context(), "b", 1000))
		s.mustPart(s.startUpload("client"), 1, 100)
		record := multipart(1, 500)
		record.Origin = &metapb.Origin{Source: "old", Version: "v"}
		must(t, s.Adopt(t.Context(), record))

		wantKind(t, s.Adopt(t.Context(), multipart(2, 401)), kind.QuotaExceeded)
		must(t, s.Adopt(t.Context(), multipart(2, 400)))

		// The bucket is full, but the version has counted since its record was imported.
		must(t, s.FillData(t.Context(), multipart(1, 500)))
		s.wantBytes(900, 100)

		s.startInternalUpload("left", AdoptionInitiator, 50)
		s.wantBytes(900, 100)
	})
}
