package replicator_test

import (
	"bytes"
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
	"holdfast/object"
	"holdfast/proto/metapb"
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
	_, err = a.Engine.UpdateBucket(t.Context(), "old", object.BucketChange{Documents: map[string][]byte{object.DocumentReplication: []byte(
		`<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter/><Status>Enabled</Status><ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication>` +
			`<Destination><Bucket>arn:aws:s3::third:old</Bucket></Destination><DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication></Rule></ReplicationConfiguration>`)}})
	must(t, err)
	must(t, a.RemoveObject(t.Context(), "old", "large", minio.RemoveObjectOptions{}))
	for _, key := range []string{"secret", "new"} {
		_, err = a.PutObject(t.Context(), "old", key, strings.NewReader("new"), 3, minio.PutObjectOptions{})
		must(t, err)
	}

	store, err := client.New(b.HTTP.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: b.HTTP.Certificate().Raw})), "us-east-1", root, 1)
	must(t, err)
	peer := replicator.NewPeer(a.Engine, nil, "third", store, replicator.Permissions{}, slog.New(slog.DiscardHandler))
	defer peer.Close()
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
