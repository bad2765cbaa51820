package replicator_test

import (
	"context"
	"encoding/pem"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/cluster/outbox"
	"holdfast/exchange/client"
	"holdfast/exchange/replicator"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// postdatedEngine reports the versions that it reads as dated in the future.
type postdatedEngine struct {
	replicator.Engine
	ahead time.Duration
}

func (p *postdatedEngine) Stat(ctx context.Context, bucket, key, version string) (object.Info, error) {
	i, err := p.Engine.Stat(ctx, bucket, key, version)
	i.ExactModified = time.Now().Add(p.ahead)
	return i, err
}

func (p *postdatedEngine) Get(ctx context.Context, r object.GetRequest) (*object.Reader, error) {
	rd, err := p.Engine.Get(ctx, r)
	if err == nil {
		rd.ExactModified = time.Now().Add(p.ahead)
	}
	return rd, err
}

func TestFutureVersionWaitsOrFails(t *testing.T) {
	a, b := &site{Store: newReceiver(t).Store}, newReceiver(t)
	a.put(t, "k", "x", minio.PutObjectOptions{})
	a.enableReplicaModifications(t)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: b.HTTP.Certificate().Raw})
	store, err := client.New(b.HTTP.URL, string(ca), "us-east-1", b.source, 1)
	must(t, err)
	engine := &postdatedEngine{Engine: a.Engine}
	peer := replicator.NewPeer(engine, nil, "other", store, replicator.Permissions{}, slog.New(slog.DiscardHandler))
	defer peer.Close()
	stat := func() object.Info {
		i, err := a.Engine.Stat(t.Context(), "bucket", "k", "")
		must(t, err)
		return i
	}
	version := stat().Identity
	send := func(ahead time.Duration) (int, error) {
		engine.ahead = ahead
		return peer.SendAll(t.Context(), []*metapb.Event{
			{Name: object.ReplicaEvent + "Put", Key: "k", VersionId: version[:], Source: &metapb.EventSource{Bucket: "bucket"}},
		})
	}

	if n, err := send(45 * time.Minute); n != 0 || !errors.Is(err, outbox.ErrBucketRejected) || stat().Replication == "FAILED" {
		t.Fatalf("a version that is due soon: %d sent, %v; want it to stay queued", n, err)
	}
	n, err := send(365 * 24 * time.Hour)
	if i := stat(); n != 1 || err != nil || i.Replication != "FAILED" || !strings.Contains(i.ReplicationError, "in the future") {
		t.Fatalf("a version that is due in a year: %d sent, %v, status %q (%s); want it to fail", n, err, i.Replication, i.ReplicationError)
	}
	if n, err := send(0); n != 1 || err != nil || stat().Replication != "COMPLETED" {
		t.Fatalf("a version that is due: %d sent, %v; want it to complete", n, err)
	}
}
