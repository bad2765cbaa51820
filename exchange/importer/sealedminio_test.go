package importer_test

import (
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/internal/testsupport/storetest"
)

func TestMinIOCiphertextIsImportedFromHoldfast(t *testing.T) {
	from, to := newStore(t), newStore(t)
	from.offersCiphertext.Store(true)
	must(t, from.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{ObjectLocking: true}))
	from.AdoptMinIOObjects(t)
	from.RotateCustomerKey(t, "bucket", "parts", storetest.MinIOKey, newKey)
	leads := &fakeLeader{}
	leads.Store(true)
	i := to.startImporter(t, leads)
	addSource(t, i, from)
	_, err := i.Start(t.Context(), "old", nil, 0, 0)
	must(t, err)
	if s := waitForStatus(t, i, "a pass", hasCompletedPasses(1)); !noStubsRemain(s) {
		t.Fatalf("some versions were not copied: %+v", s.BucketStates)
	}
	from.RotateCustomerKey(t, "bucket", "full", storetest.MinIOKey, newKey)
	verify(t, i)
	storetest.RequireMinIOObjects(t, to.Client, "bucket", newKey, "parts", "full")
	storetest.RequireMinIOObjects(t, to.Client, "bucket", storetest.MinIOKey, "empty", "a/small", "földer/", "chacha")
}
