package replicator_test

import (
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/sse"

	"holdfast/internal/testsupport/slowtest"
	"holdfast/seal"
)

func TestGenericStoreEncryptsReplicasOfEncryptedObjects(t *testing.T) {
	slowtest.Integration(t)
	a, b := newSitePair(t, false)
	a.waitForStatus(t, "before", "COMPLETED", minio.StatObjectOptions{})
	actAsGenericStore(b, nil)
	check := func(key string, encryption encrypt.ServerSide, want seal.Method) {
		t.Helper()
		a.put(t, key, "x", minio.PutObjectOptions{ServerSideEncryption: encryption})
		a.waitForStatus(t, key, "COMPLETED", minio.StatObjectOptions{})
		if info, err := b.Engine.Stat(t.Context(), "bucket", key, ""); err != nil || info.SSE.Method != want {
			t.Errorf("%s: got method %v, %v; want %v", key, info.SSE.Method, err, want)
		}
	}
	check("plain", nil, 0)
	check("encrypted", encrypt.NewSSE(), seal.SSES3)
	must(t, b.SetBucketEncryption(t.Context(), "bucket", sse.NewConfigurationSSEKMS("")))
	check("with a default", encrypt.NewSSE(), seal.SSEKMS)
}
