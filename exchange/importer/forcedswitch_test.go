package importer_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/importer"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
)

// A forced switch omits only the unreadable versions of a key, even if its final pass is repeated
// after a locked version has been copied.
func TestForcedSwitchCopiesVersionsAfterDamagedOne(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	from, to := newStore(t), newStore(t)
	must(t, from.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{ObjectLocking: true}))
	must(t, from.MakeBucket(t.Context(), "slow", minio.MakeBucketOptions{}))
	locked := minio.PutObjectOptions{Mode: minio.Compliance, RetainUntilDate: time.Now().Add(time.Hour), SendContentMd5: true}
	for n, opts := range []minio.PutObjectOptions{{}, {}, {}, locked, {}} {
		from.put(t, "photos", "k", []byte{byte(n)}, opts)
	}
	versions := func(s *store) (ids []string) {
		for o := range s.ListObjects(t.Context(), "photos", minio.ListObjectsOptions{WithVersions: true}) {
			must(t, o.Err)
			ids = append(ids, o.VersionID)
		}
		return ids
	}
	want := versions(from)
	damaged := want[3]
	want = slices.Delete(want, 3, 4)
	var failRound atomic.Bool
	from.intercept(func(w http.ResponseWriter, r *http.Request) {
		switch q := r.URL.Query(); {
		case q.Get("versionId") == damaged:
			http.Error(w, "<Error><Code>SlowDownRead</Code></Error>", http.StatusServiceUnavailable)
		case failRound.Load() && q.Has("versions") && strings.HasPrefix(r.URL.Path, "/slow"):
			http.Error(w, "denied", http.StatusForbidden)
		default:
			from.API.ServeHTTP(w, r)
		}
	})
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads)
	addSource(t, i, from)
	_, err := i.Start(t.Context(), "old", nil, 0, 0)
	must(t, err)
	waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	_, err = i.Switch(t.Context(), "old", false, false)
	must(t, err)
	s := waitForStatus(t, i, "a final pass", func(s *importer.Status) bool {
		return s.BucketStates[0].Last.SwitchRequestedAt.Equal(s.SwitchRequestedAt)
	})
	if got := versions(to); !slices.Equal(got, want[3:]) {
		t.Fatalf("versions without force = %q, want %q", got, want[3:])
	}
	failRound.Store(true)
	_, err = i.Switch(t.Context(), "old", true, false)
	must(t, err)
	pass := s.BucketStates[0].Last.Number
	s = waitForStatus(t, i, "repeated passes", func(s *importer.Status) bool { return s.BucketStates[0].Last.Number > pass+2 })
	if removed := s.BucketStates[0].Last.Removed; removed > 0 {
		t.Errorf("a repeated pass deleted %d copied versions", removed)
	}
	failRound.Store(false)
	s = waitForStatus(t, i, "the switch", func(s *importer.Status) bool { return s.State == importer.Switched })
	if got := versions(to); !slices.Equal(got, want) || s.BucketStates[0].Last.Failed != 1 {
		t.Errorf("versions = %q, want %q and one failed key; pass: %+v", got, want, s.BucketStates[0].Last)
	}
	if err := i.Finish(t.Context(), "old", importer.FinishOptions{}); err == nil || !strings.Contains(err.Error(), "lacks data for 1 ") {
		t.Errorf("Finish = %v, want a report of the omitted version", err)
	}
}

// quotaOutage is an Engine whose first SetQuota fails.
type quotaOutage struct {
	importer.Engine
	failed atomic.Bool
}

func (e *quotaOutage) SetQuota(ctx context.Context, bucket string, bytes int64) error {
	if !e.failed.Swap(true) {
		return kind.New(kind.Unavailable, "no leader")
	}
	return e.Engine.SetQuota(ctx, bucket, bytes)
}

func TestSwitchRetriesSettingAfterLocalOutage(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for _, force := range []bool{false, true} {
		from, to := newStore(t), newStore(t)
		must(t, from.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{}))
		from.intercept(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/get-bucket-quota") {
				_, _ = io.WriteString(w, `{"size":1000}`)
			} else {
				from.API.ServeHTTP(w, r)
			}
		})
		leads := &fakeLeader{}
		leads.Store(true)
		i := to.startImporter(t, leads, func(c *importer.Config) { c.Engine = &quotaOutage{Engine: c.Engine} })
		addSource(t, i, from)
		_, err := i.Start(t.Context(), "old", nil, 0, 0)
		must(t, err)
		waitForStatus(t, i, "a pass", hasCompletedPasses(1))
		_, err = i.Switch(t.Context(), "old", force, false)
		must(t, err)
		waitForStatus(t, i, "the switch", func(s *importer.Status) bool { return s.State == importer.Switched })
		if u, err := to.Engine.Usage(t.Context(), "photos"); err != nil || u.Quota != 1000 {
			t.Errorf("force = %t: quota = %d, %v; want 1000", force, u.Quota, err)
		}
	}
}
