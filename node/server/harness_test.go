package server_test

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/sim"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/node/server"
)

// serveDrives starts a node that serves the given drives.
func serveDrives(t testing.TB, edit func(*server.Config), drives ...node.Drive) *rpctest.Node {
	t.Helper()
	n := rpctest.New(t, nil)
	cfg := server.Config{Node: n.Identity.Node(), Drives: client.NewDrives(drives...)}
	if edit != nil {
		edit(&cfg)
	}
	s, err := server.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Register(n.Server); err != nil {
		t.Fatal(err)
	}
	return n.Serve(t)
}

// newRemote creates a client on node from for the drive at address.
func newRemote(t testing.TB, from *rpctest.Node, address string, drive id.Drive, edit func(*client.Config)) *client.Remote {
	t.Helper()
	cfg := client.Config{Pool: from.Pool, Address: address, Drive: drive, BlockTimeout: rpctest.Timeout(t), CallTimeout: rpctest.Timeout(t)}
	if edit != nil {
		edit(&cfg)
	}
	r, err := client.NewRemote(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// pair is an in-memory drive and a client for it on another node.
type pair struct {
	drive  *nodetest.Drive
	server *rpctest.Node
	front  *rpctest.Node
	remote *client.Remote
}

func newPair(t testing.TB, edit func(*client.Config)) *pair {
	t.Helper()
	p := &pair{drive: nodetest.NewDrive(id.Drive{7})}
	p.server = serveDrives(t, nil, p.drive)
	p.front = rpctest.New(t, func(c *rpc.Config) { c.Role = rpc.Front })
	p.remote = newRemote(t, p.front, p.server.Address, id.Drive{7}, edit)
	refreshStatus(t, p.front, p.server.Address, p.remote)
	return p
}

// refreshStatus fetches the status of a healthy drive. A node reports a drive as offline if it
// takes a second to respond, which can happen on a busy machine, so this retries until the drive
// itself has responded.
func refreshStatus(t testing.TB, from *rpctest.Node, address string, r *client.Remote) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	waitFor(t, "the drive's status", func() bool {
		all, err := client.FetchReport(ctx, from.Pool.Conn(address), nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range all.Drives {
			if s.ID == r.Status().ID {
				r.SetStatus(s)
				return s.Reason != "the drive is not responding"
			}
		}
		return true
	})
}

const blockLen = 4 * (64<<10 + 16)

// testSpec returns the spec of test shard n with the given number of full blocks.
func testSpec(n byte, blocks int) node.Spec {
	return node.Spec{Shard: node.Shard{Data: id.Data{0, 0, 0, 1, n}, Index: n % 6}, K: 4, M: 2, BlockLen: blockLen, Length: uint64(blocks) * blockLen}
}

func content(seed byte) []byte {
	b := node.AllocBlock(blockLen)
	rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

// writeShard writes and commits a shard, and returns the first error.
func writeShard(ctx context.Context, d node.Drive, spec node.Spec) error {
	w, err := d.Create(ctx, spec)
	if err != nil {
		return err
	}
	defer w.Abort()
	for n := range spec.Blocks() {
		if err := w.WriteBlock(ctx, content(byte(n))[:spec.BlockSize(n)], node.Checksum(content(byte(n))[:spec.BlockSize(n)])); err != nil {
			return err
		}
	}
	return w.Commit(ctx)
}

// waitFor polls until ok returns true, and fails the test after 30 seconds.
func waitFor(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(time.Millisecond)
	}
}

// runSimulated runs a test with a fake clock and an in-memory network. See rpctest.Bubble.
func runSimulated(t *testing.T, test func(testing.TB)) {
	t.Helper()
	rpctest.Bubble(t, sim.NewNetwork(rand.New(rand.NewPCG(1, 1))).Host("127.0.0.1"), test)
}
