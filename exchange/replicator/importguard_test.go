package replicator_test

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/cluster/outbox"
	"holdfast/exchange/client"
	"holdfast/exchange/replicator"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// TestReplicationPreservesUnimportedData replicates a bucket back to its import source, which still
// holds the only copy of some data.
func TestReplicationPreservesUnimportedData(t *testing.T) {
	a, b := newSitePair(t, false)
	actAsGenericStore(b, nil)
	for _, s := range []*site{a, b} {
		must(t, s.MakeBucket(t.Context(), "old", minio.MakeBucketOptions{}))
	}
	sse, err := encrypt.NewSSEC(bytes.Repeat([]byte("k"), 32))
	must(t, err)
	options := map[string]encrypt.ServerSide{"large": nil, "secret": sse}
	for key, sse := range options {
		info, err := b.PutObject(t.Context(), "old", key, strings.NewReader("original"), 8, minio.PutObjectOptions{ServerSideEncryption: sse})
		must(t, err)
		must(t, a.Engine.Adopt(t.Context(), &object.Adoption{Bucket: "old", Key: key, ID: id.Version{key[0]}, Null: true, Modified: time.Now(), ETag: info.ETag, Size: 8,
			Origin: &metapb.Origin{Source: "old", Version: "null", Customer: sse != nil}}))
	}
	must(t, a.EnableVersioning(t.Context(), "old"))
	peer := newPeerForOldBucket(t, a, b)
	must(t, a.RemoveObject(t.Context(), "old", "large", minio.RemoveObjectOptions{}))
	for _, key := range []string{"secret", "new"} {
		_, err = a.PutObject(t.Context(), "old", key, strings.NewReader("new"), 3, minio.PutObjectOptions{})
		must(t, err)
	}

	send := func(key string) error {
		page, err := a.Engine.ListVersions(t.Context(), object.ListVersionsRequest{Bucket: "old", Prefix: key, Limit: 1})
		must(t, err)
		_, err = peer.SendAll(t.Context(), []*metapb.Event{{Name: object.ReplicaExisting, Key: key, VersionId: page.Entries[0].Identity[:], Source: &metapb.EventSource{Bucket: "old"}}})
		return err
	}
	original := func(key string) {
		t.Helper()
		o, err := b.GetObject(t.Context(), "old", key, minio.GetObjectOptions{VersionID: "null", ServerSideEncryption: options[key]})
		must(t, err)
		if data, err := io.ReadAll(o); string(data) != "original" {
			t.Errorf("%s has %q, %v", key, data, err)
		}
	}
	must(t, send("new"))
	for key := range options {
		if err := send(key); !errors.Is(err, outbox.ErrBucketRejected) || !strings.Contains(err.Error(), "mc version enable ALIAS/old") {
			t.Errorf("%s: %v", key, err)
		}
		original(key)
	}
	must(t, b.EnableVersioning(t.Context(), "old"))
	for key := range options {
		must(t, send(key))
		original(key)
	}
	if _, err := b.StatObject(t.Context(), "old", "large", minio.StatObjectOptions{}); err == nil {
		t.Error("the deletion did not arrive")
	}
	if info, err := b.StatObject(t.Context(), "old", "secret", minio.StatObjectOptions{}); err != nil || info.Size != 3 {
		t.Errorf("the new version did not arrive: %+v, %v", info, err)
	}
}

// fullDrives is a drive source whose versions cannot be converted for lack of space.
type fullDrives struct{}

func (fullDrives) ReadsDrives(context.Context, string) (bool, error) { return true, nil }

func (fullDrives) Fetch(_ context.Context, v *object.RemoteVersion, _ *seal.CustomerKey, requireLocal bool) (*object.RemoteObject, error) {
	o := &object.RemoteObject{Parts: []object.RemotePart{{Number: 1, Size: v.Size}}, Read: func(_ context.Context, off, n int64, w io.Writer) error {
		_, err := io.WriteString(w, v.Key[off:off+n])
		return err
	}}
	switch {
	case requireLocal:
		return nil, kind.New(kind.Full, "no space")
	case v.Key == "corrupt":
		return nil, kind.New(kind.Corrupt, "too few shards")
	case v.Key == "kms":
		o.SSE = seal.SSE{Method: seal.SSEKMS, KeyID: "k"}
	}
	return o, nil
}

func TestReplicationOfUnconvertedVersions(t *testing.T) {
	a, b := newSitePair(t, false)
	actAsGenericStore(b, nil)
	for _, s := range []*site{a, b} {
		must(t, s.MakeBucket(t.Context(), "old", minio.MakeBucketOptions{}))
		must(t, s.EnableVersioning(t.Context(), "old"))
	}
	a.Engine.SetOrigins(fullDrives{})
	peer := newPeerForOldBucket(t, a, b)
	for key, want := range map[string]string{"plain": "COMPLETED", "kms": "", "corrupt": "FAILED"} {
		version := id.Version{key[0]}
		must(t, a.Engine.AdoptStub(t.Context(), &object.Adoption{Bucket: "old", Key: key, ID: version, Modified: time.Now(), ETag: "e", Size: int64(len(key)), Origin: &metapb.Origin{Source: "minio"}}))
		_, err := peer.SendAll(t.Context(), []*metapb.Event{{Name: object.ReplicaExisting, Key: key, VersionId: version[:], Source: &metapb.EventSource{Bucket: "old"}}})
		must(t, err)
		info, err := a.Engine.Stat(t.Context(), "old", key, "")
		must(t, err)
		if _, err = b.StatObject(t.Context(), "old", key, minio.StatObjectOptions{}); info.Replication != want || (err == nil) != (key == "plain") {
			t.Errorf("%s: status %q, at the destination: %v", key, info.Replication, err)
		}
	}
}

// newPeerForOldBucket sets a rule that replicates the bucket "old" from a to b, and returns its Peer.
func newPeerForOldBucket(t *testing.T, a, b *site) *replicator.Peer {
	_, err := a.Engine.UpdateBucket(t.Context(), "old", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: []byte(
		`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter/><Status>Enabled</Status><ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication>` +
			`<Destination><Bucket>arn:aws:s3::third:old</Bucket></Destination><DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication></Rule></ReplicationConfiguration>`)}})
	must(t, err)
	store, err := client.New(b.HTTP.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: b.HTTP.Certificate().Raw})), "us-east-1", root, 1)
	must(t, err)
	peer := replicator.NewPeer(a.Engine, nil, "third", store, replicator.Permissions{}, slog.New(slog.DiscardHandler))
	t.Cleanup(func() { peer.Close() })
	return peer
}
