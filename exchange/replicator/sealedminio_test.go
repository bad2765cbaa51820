package replicator_test

import (
	"testing"

	"holdfast/bucket/replication"
	"holdfast/internal/testsupport/storetest"
)

func TestMinIOCiphertextIsReplicatedAndFollowsRotation(t *testing.T) {
	a, b := newSSECPair(t, false)
	names := a.AdoptMinIOObjects(t)
	a.rescan(t)
	for _, name := range names {
		a.awaitStatus(t, name, replication.Completed, "")
		storetest.RequireMinIOObjects(t, b.Client, "bucket", storetest.MinIOKey, name)
		a.RotateCustomerKey(t, "bucket", name, storetest.MinIOKey, newKey)
		waitFor(t, name+" is rotated", func() bool { return !b.opens(t, name, storetest.MinIOKey) })
		storetest.RequireMinIOObjects(t, b.Client, "bucket", newKey, name)
	}
}
