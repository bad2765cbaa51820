package server_test

import (
	"context"
	"crypto/rand"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/node"
	"holdfast/node/drive"
)

func TestRemoteMemoryDriveConformance(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	nodetest.RunConformanceTests(t, func() node.Drive { return newPair(t, nil).remote })
}

func TestRemoteDiskDriveConformance(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	nodetest.RunConformanceTests(t, func() node.Drive {
		cfg := drive.Config{Path: t.TempDir(), Create: true, ReserveBytes: 1}
		if _, err := rand.Read(cfg.Cluster[:]); err != nil {
			t.Fatal(err)
		}
		d, err := drive.Open(context.Background(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = d.Close() })
		lender, front := serveDrives(t, nil, d), rpctest.New(t, func(c *rpc.Config) { c.Role = rpc.Front })
		r := newRemote(t, front, lender.Address, id.Drive(d.ID()), nil)
		refreshStatus(t, front, lender.Address, r)
		return r
	})
}
