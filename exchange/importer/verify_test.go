package importer_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"

	"holdfast/exchange/importer"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/object"
)

// TestVerifyFindsChangedTags covers tags and locks, which change without a new version. Before the
// switch, verification corrects them. Afterward it only counts them, along with versions deleted by
// clients.
func TestVerifyFindsChangedTags(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	from, to, i := startFullImport(t, "kept")
	waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	retag := func(value string) {
		set, err := tags.NewTags(map[string]string{"new": value}, true)
		must(t, err)
		must(t, from.PutObjectTagging(t.Context(), "kept", "again", set, minio.PutObjectTaggingOptions{}))
	}
	retag("1")
	// The same tags in another order are not a difference.
	_, err := to.Engine.Update(t.Context(), object.UpdateRequest{Bucket: "kept", Key: "a b", Tags: new("nr=0&a+b=c%2Bd")})
	must(t, err)
	hold := minio.LegalHoldDisabled
	must(t, from.PutObjectLegalHold(t.Context(), "kept", "locked", minio.PutObjectLegalHoldOptions{Status: &hold}))
	verify := func() *importer.Pass {
		j, err := i.Verify(t.Context(), "old")
		must(t, err)
		s := waitForStatus(t, i, "a comparison", func(s *importer.Status) bool {
			return s.BucketStates[0].Verified != nil && !s.BucketStates[0].Verified.Began.Before(j.VerifyRequestedAt)
		})
		return s.BucketStates[0].Verified
	}
	if p := verify(); p.Updated != 2 || p.Failed != 0 {
		t.Errorf("before the switch: %+v", p)
	}
	switchOver(t, i)
	assertStoresEqual(t, from, to, func(line string) bool { return !strings.HasPrefix(line, "kept") })
	retag("2")
	must(t, to.RemoveObject(t.Context(), "kept", "empty", minio.RemoveObjectOptions{GovernanceBypass: true, VersionID: currentVersionID(t, to, "kept", "empty")}))
	if p := verify(); p.Updated != 0 || p.Failed != 1 || p.Missing != 1 {
		t.Errorf("after the switch: %+v", p)
	}
}

// TestSwitchFindsChangedTags checks that a switch with compare imports changes made since the last
// verification.
func TestSwitchFindsChangedTags(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	from, to, i := startFullImport(t, "kept")
	waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	set, err := tags.NewTags(map[string]string{"late": "1"}, true)
	must(t, err)
	must(t, from.PutObjectTagging(t.Context(), "kept", "again", set, minio.PutObjectTaggingOptions{}))
	// a released hold is visible to clients
	for _, status := range []minio.LegalHoldStatus{minio.LegalHoldEnabled, minio.LegalHoldDisabled} {
		must(t, from.PutObjectLegalHold(t.Context(), "kept", "checked", minio.PutObjectLegalHoldOptions{Status: &status}))
	}
	_, err = i.Switch(t.Context(), "old", false, true)
	must(t, err)
	waitForStatus(t, i, "the switch", func(s *importer.Status) bool { return s.State == importer.Switched })
	assertStoresEqual(t, from, to, func(line string) bool { return !strings.HasPrefix(line, "kept") })
}

// TestMismatchBlocksSwitch checks that a later, less thorough pass does not hide a mismatch found
// by verification.
func TestMismatchBlocksSwitch(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	from, _, i := startFullImport(t, "kept")
	waitForStatus(t, i, "a pass", hasCompletedPasses(1))
	from.intercept(func(w http.ResponseWriter, r *http.Request) { // change the metadata of one version
		if r.Method == http.MethodHead && r.URL.Path == "/kept/checked" {
			w.Header().Set("X-Amz-Meta-Late", "1")
		}
		from.API.ServeHTTP(w, r)
	})
	_, err := i.Switch(t.Context(), "old", false, true)
	must(t, err)
	first := 0
	s := waitForStatus(t, i, "two more passes", func(s *importer.Status) bool {
		m := &s.BucketStates[0]
		if first == 0 && m.Verified != nil && !m.Verified.Began.Before(s.SwitchRequestedAt) {
			first = m.Verified.Number
		}
		return s.State == importer.Switched || first > 0 && m.Last.Number > first+1
	})
	if m := s.BucketStates[0]; s.State != importer.Switching || m.Last.Failed != 1 {
		t.Errorf("state is %s after %+v", s.State, m.Last)
	}
	_, err = i.Switch(t.Context(), "old", true, true)
	must(t, err)
	waitForStatus(t, i, "the forced switch", func(s *importer.Status) bool { return s.State == importer.Switched })
}

// TestBlockedSwitchCanAddVerification requests a switch again, with compare, while it is blocked on
// a key. Tags that changed in the meantime must be imported.
func TestBlockedSwitchCanAddVerification(t *testing.T) {
	from, to, i := startSmallImport(t, func(_, _ *store) {})
	ctx := t.Context()
	waitForBuckets(t, i, "aaa", "bbb", "ccc")
	from.put(t, "bbb", "damaged", []byte("x"), minio.PutObjectOptions{})
	from.makeUnreadable("damaged")
	_, err := i.Switch(ctx, "old", false, false)
	must(t, err)
	waitForStatus(t, i, "the failure", func(s *importer.Status) bool {
		return s.BucketStates[1].Last.Failed == 1 && s.BucketStates[1].Last.Began.After(s.SwitchRequestedAt)
	})
	set, err := tags.NewTags(map[string]string{"late": "1"}, true)
	must(t, err)
	must(t, from.PutObjectTagging(ctx, "aaa", "k", set, minio.PutObjectTaggingOptions{}))
	_, err = i.Switch(ctx, "old", false, true)
	must(t, err)
	from.intercept(nil)
	waitForStatus(t, i, "the switch", func(s *importer.Status) bool { return s.State == importer.Switched })
	if got, err := to.GetObjectTagging(ctx, "aaa", "k", minio.GetObjectTaggingOptions{}); err != nil || got.ToMap()["late"] != "1" {
		t.Errorf("the tags are %v: %v", got, err)
	}
}

func currentVersionID(t *testing.T, s *store, bucket, key string) string {
	t.Helper()
	info, err := s.StatObject(t.Context(), bucket, key, minio.StatObjectOptions{})
	must(t, err)
	return info.VersionID
}

// TestAddedBucketStartsImmediately checks that a bucket added to an import does not wait for the
// pass interval.
func TestAddedBucketStartsImmediately(t *testing.T) {
	from, to := newStore(t), newStore(t)
	for _, name := range []string{"first", "second"} {
		must(t, from.MakeBucket(t.Context(), name, minio.MakeBucketOptions{}))
		from.put(t, name, "a", []byte("x"), minio.PutObjectOptions{})
	}
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads, func(c *importer.Config) { c.PassInterval = time.Hour })
	addSource(t, i, from)
	for _, name := range []string{"first", "second"} {
		_, err := i.Start(t.Context(), "old", []string{name}, 0, 0)
		must(t, err)
		waitForStatus(t, i, "a pass over "+name, hasCompletedPasses(1))
	}
}

// TestVerifyFinishesForDeletedBucket checks that verification finishes if a bucket was deleted on
// either side after the switch.
func TestVerifyFinishesForDeletedBucket(t *testing.T) {
	from, to, i := startSmallImport(t, func(_, _ *store) {})
	waitForBuckets(t, i, "aaa", "bbb", "ccc")
	switchOver(t, i)
	for bucket, s := range map[string]*store{"aaa": to, "bbb": from} {
		must(t, s.RemoveObject(t.Context(), bucket, "k", minio.RemoveObjectOptions{}))
		must(t, s.RemoveBucket(t.Context(), bucket))
	}
	_, err := i.Verify(t.Context(), "old")
	must(t, err)
	s := waitForStatus(t, i, "the comparison", allVerified)
	if here, there := s.BucketStates[0], s.BucketStates[1]; len(here.Notes) != 1 || here.Verified.Failed != 0 || there.Verified.Failed != 1 {
		t.Errorf("%+v\n%+v", here, there)
	}
}

// TestNewSourceBucketsBlockSwitch checks that an import of all buckets cannot switch until buckets
// created since its start are imported or skipped.
func TestNewSourceBucketsBlockSwitch(t *testing.T) {
	from, _, i := startSmallImport(t, func(_, _ *store) {})
	waitForBuckets(t, i, "aaa", "bbb", "ccc")
	for _, name := range []string{"late", "later"} {
		must(t, from.MakeBucket(t.Context(), name, minio.MakeBucketOptions{}))
	}
	j, err := i.Verify(t.Context(), "old")
	must(t, err)
	if !j.All || !slices.Equal(j.Unselected, []string{"late", "later"}) {
		t.Errorf("%+v", j)
	}
	if _, err := i.Switch(t.Context(), "old", false, false); err == nil || !strings.Contains(err.Error(), "late, later") {
		t.Errorf("the switch: %v", err)
	}
	if _, err := i.Skip(t.Context(), "old", []string{"other"}); err == nil {
		t.Error("skipping an unknown bucket succeeded")
	}
	_, err = i.Skip(t.Context(), "old", []string{"late"})
	must(t, err)
	j, err = i.Start(t.Context(), "old", nil, 0, 0)
	must(t, err)
	if !slices.Equal(j.Buckets, []string{"aaa", "bbb", "ccc", "later"}) {
		t.Errorf("%q", j.Buckets)
	}
	switchOver(t, i)
}
