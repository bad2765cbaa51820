package importer_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/importer"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/storetest"
)

const oldKey, newKey storetest.CustomerKey = 'o', 'n'

// sealedBuckets lists an unversioned and a versioned bucket.
func sealedBuckets() []string { return []string{"plain", "kept"} }

// startSealedImport imports SSE-C objects of every kind, and waits for two passes.
func startSealedImport(t *testing.T, offersCiphertext bool) (from, to *store, i *importer.Importer, names []string) {
	t.Helper()
	from, to = newStore(t), newStore(t)
	from.offersCiphertext.Store(offersCiphertext)
	for _, bucket := range sealedBuckets() {
		must(t, from.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{ObjectLocking: bucket == "kept"}))
		names = storetest.PutSSECObjects(t, from.Client, bucket, oldKey)
	}
	leads := &fakeLeader{}
	leads.Store(true)
	i = to.startImporter(t, leads)
	addSource(t, i, from)
	_, err := i.Start(t.Context(), "old", nil, 0, 0)
	must(t, err)
	waitForStatus(t, i, "two passes", hasCompletedPasses(2))
	return from, to, i, names
}

func verify(t *testing.T, i *importer.Importer) *importer.Status {
	t.Helper()
	_, err := i.Verify(t.Context(), "old")
	must(t, err)
	return waitForStatus(t, i, "the verification", allVerified)
}

func noStubsRemain(s *importer.Status) bool {
	return !slices.ContainsFunc(s.BucketStates, func(b importer.BucketState) bool { return b.Last.Customer+b.Last.Failed > 0 })
}

func TestSSECObjectsAreImportedWithoutKeys(t *testing.T) {
	slowtest.Integration(t)
	from, to, i, names := startSealedImport(t, true)
	for _, b := range verify(t, i).BucketStates {
		if p := b.Verified; b.Versions != int64(len(names)) || p.Customer+p.Failed+p.Missing+p.Updated > 0 {
			t.Errorf("%s: %d versions were copied, want %d; verification: %+v", b.Bucket, b.Versions, len(names), p)
		}
	}
	// A verification and the switch both pick up rotations.
	for _, bucket := range sealedBuckets() {
		from.RotateCustomerKey(t, bucket, "inline", oldKey, newKey)
	}
	verify(t, i)
	for _, bucket := range sealedBuckets() {
		storetest.RequireSameSSECObjects(t, from.Client, to.Client, bucket, newKey, "inline")
		from.RotateCustomerKey(t, bucket, "multipart", oldKey, newKey)
	}
	must(t, from.PutObjectLegalHold(t.Context(), "kept", "multipart", minio.PutObjectLegalHoldOptions{Status: new(minio.LegalHoldEnabled)}))
	switchOver(t, i)
	for _, bucket := range sealedBuckets() {
		storetest.RequireSameSSECObjects(t, from.Client, to.Client, bucket, newKey, "multipart")
		storetest.RequireSameSSECObjects(t, from.Client, to.Client, bucket, oldKey, "empty", "shards", "copied")
		from.RotateCustomerKey(t, bucket, "shards", oldKey, newKey)
	}
	for _, b := range verify(t, i).BucketStates {
		if f := b.Verified.Failures; len(f) != 1 || !strings.Contains(f[0].Reason, "rotated only at the source") {
			t.Errorf("%s: failures after a late rotation: %+v", b.Bucket, f)
		}
	}
}

func TestSSECStubsAreFilledOnceTheSourceOffersCiphertext(t *testing.T) {
	slowtest.Integration(t)
	from, to, i, names := startSealedImport(t, false)
	if noStubsRemain(waitForStatus(t, i, "a pass", hasCompletedPasses(1))) {
		t.Fatal("the import created no stubs")
	}
	from.offersCiphertext.Store(true)
	waitForStatus(t, i, "the stubs to be filled", noStubsRemain)
	for _, bucket := range sealedBuckets() {
		for _, name := range names {
			if _, err := to.Engine.OpenSealed(t.Context(), bucket, name, ""); err != nil {
				t.Errorf("%s/%s: %v", bucket, name, err)
			}
		}
		storetest.RequireSameSSECObjects(t, from.Client, to.Client, bucket, oldKey, names...)
	}
}
