package importer_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/importer"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/object"
)

// intercept routes the store's requests through handler. A nil handler restores the default.
func (s *store) intercept(handler func(w http.ResponseWriter, r *http.Request)) {
	if handler == nil {
		s.Handler.Store(nil)
		return
	}
	h := http.HandlerFunc(handler)
	s.Handler.Store(&h)
}

// TestImportResumesOnNewLeader checks that the next leader resumes an import that was interrupted
// midway.
func TestImportResumesOnNewLeader(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	from, to := newStore(t), newStore(t)
	from.populate(t)
	first, second := &fakeLeader{}, &fakeLeader{}
	first.Store(true)
	var reads atomic.Int64
	from.intercept(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("versionId") && reads.Add(1) == 20 {
			first.Store(false)
			second.Store(true)
		}
		from.API.ServeHTTP(w, r)
	})
	i := to.startImporter(t, first)
	to.startImporter(t, second)
	addSource(t, i, from)
	_, err := i.Start(t.Context(), "old", nil, 2, 0)
	must(t, err)
	waitForStatus(t, i, "two passes", hasCompletedPasses(2))
	assertStoresEqual(t, from, to, ignoreNone)
}

// TestImportWaitsForSource checks that the import reports an unreachable source and resumes when it
// recovers.
func TestImportWaitsForSource(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	from, to := newStore(t), newStore(t)
	from.populate(t)
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads)
	addSource(t, i, from)
	from.intercept(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("versionId") {
			http.Error(w, "the proxy's page", http.StatusBadGateway)
			return
		}
		from.API.ServeHTTP(w, r)
	})
	_, err := i.Start(t.Context(), "old", []string{"plain"}, 0, 0)
	must(t, err)
	waitForStatus(t, i, "the waiting status", func(s *importer.Status) bool {
		return len(s.BucketStates) == 1 && strings.Contains(s.BucketStates[0].WaitReason, "not reachable")
	})
	from.intercept(nil)
	s := waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	if m := s.BucketStates[0]; m.Last.Failed != 0 || m.WaitReason != "" {
		t.Errorf("%+v", m)
	}
}

// TestCorruptObjectDoesNotBlockOthers checks that the remaining objects are copied when the source
// returns 503 for one unreadable object.
func TestCorruptObjectDoesNotBlockOthers(t *testing.T) {
	from, to := newStore(t), newStore(t)
	must(t, from.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{}))
	for _, key := range []string{"a", "damaged", "z"} {
		from.put(t, "photos", key, []byte(key), minio.PutObjectOptions{})
	}
	from.intercept(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "damaged") {
			http.Error(w, "<Error><Code>SlowDownRead</Code><Message>Resource requested is unreadable</Message></Error>", http.StatusServiceUnavailable)
			return
		}
		from.API.ServeHTTP(w, r)
	})
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads)
	addSource(t, i, from)
	_, err := i.Start(t.Context(), "old", nil, 0, 0)
	must(t, err)
	m := waitForStatus(t, i, "a pass", hasCompletedPasses(1)).BucketStates[0]
	if m.Versions != 2 || m.Last.Failed != 1 || len(m.Last.Failures) != 1 || m.Last.Failures[0].Key != "damaged" {
		t.Errorf("%+v", m.Last)
	}
}

// TestImportRejectsMismatchedData checks that objects whose data does not match the listed size or
// ETag never become visible, and that the rest are copied.
func TestImportRejectsMismatchedData(t *testing.T) {
	from, to := newStore(t), newStore(t)
	must(t, from.MakeBucket(t.Context(), "lies", minio.MakeBucketOptions{}))
	for _, key := range []string{"flipped", "honest", "short"} {
		from.put(t, "lies", key, []byte(strings.Repeat(key, 10_000)), minio.PutObjectOptions{})
	}
	from.intercept(func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("versionId") || strings.HasSuffix(r.URL.Path, "honest") {
			from.API.ServeHTTP(w, r)
			return
		}
		got := httptest.NewRecorder()
		from.API.ServeHTTP(got, r)
		body := got.Body.Bytes()
		for name, values := range got.Header() {
			if !strings.HasPrefix(name, "X-Amz-Checksum") && !strings.HasPrefix(name, "x-amz-checksum") {
				w.Header()[name] = values
			}
		}
		if strings.HasSuffix(r.URL.Path, "short") {
			body = body[:100]
			w.Header().Set("Content-Length", "100")
		}
		body[50] ^= 1
		w.WriteHeader(got.Code)
		_, _ = w.Write(body)
	})
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads)
	addSource(t, i, from)
	_, err := i.Start(t.Context(), "old", nil, 0, 0)
	must(t, err)
	s := waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	if m := s.BucketStates[0]; m.Last.Failed != 2 || len(m.Last.Failures) != 2 || m.Versions != 1 {
		t.Errorf("%+v", m.Last)
	}
	if lines := to.snapshot(t); len(lines) != 2 || !strings.Contains(lines[1], "honest") {
		t.Errorf("%q", lines)
	}
	_, err = i.Switch(t.Context(), "old", false, false)
	must(t, err)
	waitForStatus(t, i, "another pass", func(s *importer.Status) bool { return s.BucketStates[0].Last.Began.After(s.SwitchRequestedAt) })
	if all, err := i.Status(t.Context(), "old"); err != nil || all[0].State != importer.Switching {
		t.Errorf("switched although two keys failed: %+v, %v", all, err)
	}
	_, err = i.Switch(t.Context(), "old", true, false)
	must(t, err)
	waitForStatus(t, i, "the switch", func(s *importer.Status) bool { return s.State == importer.Switched })
}

// TestStalePassPreservesClientWrites checks that a pass that started before the import ended does
// not delete objects that clients have written since.
func TestStalePassPreservesClientWrites(t *testing.T) {
	from, to := newStore(t), newStore(t)
	must(t, from.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{}))
	from.put(t, "photos", "a", []byte("x"), minio.PutObjectOptions{})
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads)
	addSource(t, i, from)
	_, err := i.Start(t.Context(), "old", nil, 0, 0)
	must(t, err)
	waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	held, free := make(chan struct{}), make(chan struct{})
	var once sync.Once
	from.intercept(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("versions") {
			once.Do(func() { close(held) })
			<-free
		}
		from.API.ServeHTTP(w, r)
	})
	<-held
	b, err := to.Engine.HeadBucket(t.Context(), "photos")
	must(t, err)
	_, err = to.Engine.UpdateBucket(t.Context(), "photos", object.BucketChange{Documents: map[string][]byte{importer.Setting: nil}, IfRevision: b.Revision})
	must(t, err)
	to.put(t, "photos", "new", []byte("of a client"), minio.PutObjectOptions{})
	close(free)
	waitForStatus(t, i, "the failure", func(s *importer.Status) bool {
		m := s.BucketStates[0]
		return m.Last.Failed > 0 || strings.Contains(m.WaitReason, "is not empty")
	})
	if _, err := to.StatObject(t.Context(), "photos", "new", minio.StatObjectOptions{}); err != nil {
		t.Errorf("the client's object: %v", err)
	}
}

// TestMissingVersionIsRestoredInOrder checks that the versions newer than a missing one are copied
// again, because versions can only be appended.
func TestMissingVersionIsRestoredInOrder(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	from, to, i := startFullImport(t, "kept")
	waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	page, err := to.Engine.ListVersions(t.Context(), object.ListVersionsRequest{Bucket: "kept", Prefix: "again", Limit: 10})
	must(t, err)
	_, err = to.Engine.Delete(t.Context(), object.DeleteRequest{Bucket: "kept", Key: "again", VersionID: page.Entries[2].VersionID})
	must(t, err)
	s := waitForStatus(t, i, "the next pass", hasCompletedPasses(2))
	waitForStatus(t, i, "one more", hasCompletedPasses(s.BucketStates[0].Last.Number+2))
	assertStoresEqual(t, from, to, func(line string) bool { return !strings.HasPrefix(line, "kept") })
}

// An import that keeps retrying must report its error to the job runner until a round succeeds.
func TestFailedRoundIsReportedToRunner(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	from, to, i := startSmallImport(t, func(from, _ *store) {
		from.intercept(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/bbb/k") {
				http.Error(w, "denied", http.StatusForbidden)
				return
			}
			from.API.ServeHTTP(w, r)
		})
	})
	waitForStatus(t, i, "the job's error", func(*importer.Status) bool {
		s := to.runner.Statuses()
		return len(s) == 1 && strings.HasPrefix(s[0].LastError, "source old: cannot copy 1 of the keys") && s[0].LastSuccess.IsZero()
	})
	from.intercept(nil)
	waitForStatus(t, i, "the job's recovery", func(*importer.Status) bool {
		s := to.runner.Statuses()[0]
		return s.LastError == "" && !s.LastSuccess.IsZero()
	})
}
