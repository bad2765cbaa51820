package replicator_test

import (
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/bucket/replication"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal"
)

// TestRotationOfVersionWithoutStatus covers a rotation whose rule was removed before delivery, and
// versions that predate the rule, which must not be created at the destination.
func TestRotationOfVersionWithoutStatus(t *testing.T) {
	a, b := newSSECPair(t, false)
	a.putSSEC(t, "replicated", oldKey)
	a.awaitStatus(t, "replicated", replication.Completed, "")
	a.waitForScan(t)
	restore := b.intercept(unavailable)
	a.RotateCustomerKey(t, "bucket", "replicated", oldKey, newKey)
	must(t, a.RemoveBucketReplication(t.Context(), "bucket"))
	a.awaitStatus(t, "replicated", "", "")
	restore()
	a.putSSEC(t, "local", oldKey)
	a.RotateCustomerKey(t, "bucket", "local", oldKey, newKey)

	a.putTwoRules(t, "other", "Enabled", "other", "Enabled")
	a.RotateCustomerKey(t, "bucket", "local", newKey, thirdKey)
	a.rescan(t)
	a.waitForScan(t)
	if info, err := a.Engine.Stat(t.Context(), "bucket", "local", ""); err != nil || info.Replication != "" || b.countVersions(t)["local"] != 0 {
		t.Fatalf("a version that predates the rule has status %q %s, %v; the destination has %v", info.Replication, info.ReplicationError, err, b.countVersions(t))
	}
	a.awaitStatus(t, "replicated", replication.Completed, "")
	if !b.opens(t, "replicated", newKey) {
		t.Error("the rotation was lost")
	}
}

func TestNewReplicaWithFutureRotationIsRejected(t *testing.T) {
	a, b := newSitePair(t, false)
	a.putSSEC(t, "k", oldKey)
	v, err := a.Engine.OpenSealed(t.Context(), "bucket", "k", "")
	must(t, err)
	v.Descriptor.RewrappedMs = time.Now().Add(time.Hour).UnixMilli()
	if err := b.accept(t, v, false); !kind.Is(err, kind.InvalidBucketState) {
		t.Errorf("got %v, want an error about the date", err)
	}
}

func TestPendingVersionCannotChangeToSSEKMS(t *testing.T) {
	a, b := newSitePair(t, false)
	must(t, a.Keys.Create(t.Context(), "mine"))
	restore := b.intercept(unavailable)
	a.put(t, "k", "x", minio.PutObjectOptions{ServerSideEncryption: encrypt.NewSSE()})
	r := object.RewrapRequest{Bucket: "bucket", Key: "k", SSE: seal.SSE{Method: seal.SSEKMS, KeyID: "mine"}, Authorize: func(*object.Info) error { return nil }}
	if _, err := a.Engine.Rewrap(t.Context(), r); !kind.Is(err, kind.InvalidRequest) || !strings.Contains(err.Error(), "PENDING") {
		t.Fatalf("while the version is pending: %v", err)
	}
	restore()
	a.awaitStatus(t, "k", replication.Completed, "")
	_, err := a.Engine.Rewrap(t.Context(), r)
	must(t, err)
}
