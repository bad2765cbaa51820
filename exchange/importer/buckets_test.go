package importer_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/importer"
	"holdfast/identity/access"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/object"
)

// startSmallImport creates three source buckets with one object each, calls prepare, and starts the
// import.
func startSmallImport(t *testing.T, prepare func(from, to *store), edit ...func(*importer.Config)) (from, to *store, i *importer.Importer) {
	t.Helper()
	from, to = newStore(t), newStore(t)
	for _, name := range []string{"aaa", "bbb", "ccc"} {
		must(t, from.MakeBucket(t.Context(), name, minio.MakeBucketOptions{}))
		from.put(t, name, "k", []byte(name), minio.PutObjectOptions{})
	}
	prepare(from, to)
	leads := &fakeLeader{}
	leads.Store(true)
	i = to.startImporter(t, leads, edit...)
	addSource(t, i, from)
	_, err := i.Start(t.Context(), "old", nil, 0, 0)
	must(t, err)
	return from, to, i
}

// waitForBuckets waits until each of the given buckets has completed a pass.
func waitForBuckets(t *testing.T, i *importer.Importer, buckets ...string) {
	t.Helper()
	waitForStatus(t, i, strings.Join(buckets, " and "), func(s *importer.Status) bool {
		n := 0
		for _, m := range s.BucketStates {
			if slices.Contains(buckets, m.Bucket) && m.Last != nil {
				n++
			}
		}
		return n == len(buckets)
	})
}

// TestNameConflictDoesNotBlockOtherBuckets checks that the other buckets are copied, and that the
// switch is rejected immediately until the conflicting bucket is skipped.
func TestNameConflictDoesNotBlockOtherBuckets(t *testing.T) {
	_, to, i := startSmallImport(t, func(_, to *store) {
		must(t, to.MakeBucket(t.Context(), "aaa", minio.MakeBucketOptions{}))
		to.put(t, "aaa", "mine", []byte("x"), minio.PutObjectOptions{})
	})
	waitForBuckets(t, i, "bbb", "ccc")
	if _, err := i.Switch(t.Context(), "old", false, false); err == nil || !strings.Contains(err.Error(), `"aaa"`) || !strings.Contains(err.Error(), "import skip old aaa") {
		t.Fatalf("switch with a conflicting bucket: %v", err)
	}
	_, err := i.Skip(t.Context(), "old", []string{"aaa"})
	must(t, err)
	j, err := i.Start(t.Context(), "old", nil, 0, 0)
	must(t, err)
	if !slices.Equal(j.Buckets, []string{"bbb", "ccc"}) {
		t.Errorf("after a start without names: %q", j.Buckets)
	}
	switchOver(t, i)
	for _, name := range []string{"aaa", "bbb", "ccc"} {
		to.put(t, name, "new", []byte("x"), minio.PutObjectOptions{})
	}
	if _, err := to.StatObject(t.Context(), "aaa", "mine", minio.StatObjectOptions{}); err != nil {
		t.Error(err)
	}
}

// TestBucketOfAnotherAccountStaysEmpty checks that nothing is imported into a bucket owned by
// another account, which would gain access to the data.
func TestBucketOfAnotherAccountStaysEmpty(t *testing.T) {
	_, to, i := startSmallImport(t, func(_, to *store) {
		_, key, err := to.Access.CreateAccount(t.Context(), access.AccountSpec{Name: "other"})
		must(t, err)
		must(t, to.clientAs(t, key.AccessKey, key.SecretKey).MakeBucket(t.Context(), "aaa", minio.MakeBucketOptions{}))
		must(t, to.MakeBucket(t.Context(), "bbb", minio.MakeBucketOptions{}))
	})
	waitForBuckets(t, i, "bbb", "ccc")
	if _, err := i.Switch(t.Context(), "old", false, false); err == nil || !strings.Contains(err.Error(), "another account") {
		t.Errorf("the switch: %v", err)
	}
	page, err := to.Engine.ListVersions(t.Context(), object.ListVersionsRequest{Bucket: "aaa", Limit: 1})
	if err != nil || len(page.Entries) > 0 {
		t.Errorf("the other account has %+v, %v", page.Entries, err)
	}
}

// TestUnreachableBucketDoesNotBlockOthers uses a source that always returns 503 for one bucket.
func TestUnreachableBucketDoesNotBlockOthers(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	_, to, i := startSmallImport(t, func(from, _ *store) {
		from.intercept(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/aaa") {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			from.API.ServeHTTP(w, r)
		})
	})
	waitForBuckets(t, i, "bbb", "ccc")
	_, err := i.Skip(t.Context(), "old", []string{"aaa", "bbb"})
	must(t, err)
	to.put(t, "bbb", "new", []byte("x"), minio.PutObjectOptions{})
	waitForStatus(t, i, "another pass", func(s *importer.Status) bool { return len(s.BucketStates) == 1 && s.BucketStates[0].Last.Number > 2 })
	if _, err := to.StatObject(t.Context(), "bbb", "new", minio.StatObjectOptions{}); err != nil {
		t.Error(err)
	}
	if _, err := i.Skip(t.Context(), "old", []string{"ccc"}); err == nil {
		t.Error("skipping the last bucket succeeded")
	}
}

// TestMissingPermissionBlocksBucket checks that an unreadable setting is not treated as absent. The
// error names the missing permission, and the import resumes once it is granted.
func TestMissingPermissionBlocksBucket(t *testing.T) {
	for setting, right := range map[string]string{
		"object-lock": "s3:GetBucketObjectLockConfiguration", "versioning": "s3:GetBucketVersioning", "retention": "s3:GetObjectRetention",
	} {
		t.Run(setting, func(t *testing.T) {
			from, to, i := startSmallImport(t, func(from, _ *store) {
				must(t, from.MakeBucket(t.Context(), "locked", minio.MakeBucketOptions{ObjectLocking: true}))
				from.put(t, "locked", "k", []byte("x"), minio.PutObjectOptions{})
				from.intercept(func(w http.ResponseWriter, r *http.Request) {
					if strings.HasPrefix(r.URL.Path, "/locked") && r.URL.Query().Has(setting) {
						w.WriteHeader(http.StatusForbidden)
						_, _ = w.Write([]byte("<Error><Code>AccessDenied</Code><Message>Access Denied.</Message></Error>"))
						return
					}
					from.API.ServeHTTP(w, r)
				})
			})
			waitForBuckets(t, i, "aaa", "bbb", "ccc")
			s := waitForStatus(t, i, "the reason", func(s *importer.Status) bool { return len(s.BucketStates) == 4 && s.BucketStates[3].WaitReason != "" })
			if m := s.BucketStates[3]; !strings.Contains(m.WaitReason, right) || m.Versions != 0 {
				t.Errorf("%+v", m)
			}
			plan, err := i.Plan(t.Context(), "old", []string{"locked"})
			must(t, err)
			if !strings.Contains(plan[0].Problem, right) {
				t.Errorf("the plan: %+v", plan[0])
			}
			if setting != "retention" {
				if _, err := i.Switch(t.Context(), "old", false, false); err == nil || !strings.Contains(err.Error(), right) {
					t.Errorf("the switch: %v", err)
				}
			}
			from.intercept(nil)
			waitForBuckets(t, i, "locked")
			if b, err := to.Engine.HeadBucket(t.Context(), "locked"); err != nil || !b.ObjectLock {
				t.Errorf("%+v, %v", b, err)
			}
		})
	}
}
