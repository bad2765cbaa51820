package server_test

import (
	"context"
	"math"
	"sync"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/node/drive"
	"holdfast/node/server"
)

// yieldingDrive blocks background reads and writes until release is closed.
type yieldingDrive struct {
	node.Drive
	entered, release chan struct{}
}

func (d yieldingDrive) yield(ctx context.Context) {
	if node.IsBackground(ctx) {
		d.entered <- struct{}{}
		<-d.release
	}
}

func (d yieldingDrive) ReadBlock(ctx context.Context, s node.Spec, n, off int, dst []byte) (uint64, error) {
	d.yield(ctx)
	return d.Drive.ReadBlock(ctx, s, n, off, dst)
}

func (d yieldingDrive) Create(ctx context.Context, s node.Spec) (node.Writer, error) {
	d.yield(ctx)
	return d.Drive.Create(ctx, s)
}

func TestWaitingBackgroundTransferDoesNotBlockClients(t *testing.T) {
	for _, name := range []string{"read", "put"} {
		d := yieldingDrive{nodetest.NewDrive(id.Drive{1}), make(chan struct{}, 1), make(chan struct{})}
		peer := serveDrives(t, func(c *server.Config) { c.MaxCalls = 1 }, d)
		r := newRemote(t, rpctest.New(t, nil), peer.Address, id.Drive{1}, func(c *client.Config) { c.MaxReads, c.MaxWrites = 1, 1 })
		if err := writeShard(t.Context(), r, testSpec(1, 2)); err != nil {
			t.Fatal(err)
		}
		op := driveOps()[name]
		var background sync.WaitGroup
		background.Go(func() {
			if err := op(node.Background(t.Context()), r); err != nil {
				t.Errorf("background %s: %v", name, err)
			}
		})
		<-d.entered
		if err := op(t.Context(), r); err != nil {
			t.Errorf("client %s: %v", name, err)
		}
		close(d.release)
		background.Wait()
	}
}

func TestRemoteScrubReturnsDigestsOfDrive(t *testing.T) {
	d, err := drive.Open(t.Context(), drive.Config{Path: vfstest.MemoryDir(t), Create: true, ReserveBytes: 1, Cluster: id.Cluster{1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	r := newRemote(t, rpctest.New(t, nil), serveDrives(t, nil, d).Address, id.Drive(d.ID()), nil)
	stored, missing := testSpec(1, 2), testSpec(2, 1)
	if err := writeShard(t.Context(), r, stored); err != nil {
		t.Fatal(err)
	}
	var step node.ScrubStep
	for n := 0; !step.Complete; n++ {
		if step, err = r.ScrubStep(t.Context(), node.ScrubRequest{Pass: step.Pass, BytesPerSecond: math.MaxInt64}); err != nil || n == 100 {
			t.Fatalf("step %d = %+v, %v", n, step, err)
		}
	}
	shards := []node.Shard{missing.Shard, stored.Shard}
	want, err := d.Digests(t.Context(), step.Pass, shards)
	if err != nil || want[0].State != node.DigestMissing || want[1].State != node.DigestVerified {
		t.Fatalf("local digests = %+v, %v", want, err)
	}
	if got, err := r.Digests(t.Context(), step.Pass, shards); err != nil || len(got) != 2 || got[0] != want[0] || got[1] != want[1] {
		t.Errorf("remote digests = %+v, %v, want %+v", got, err, want)
	}
}
