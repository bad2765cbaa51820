package server_test

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/node"
)

// Pooled streams break when a peer restarts or a connection drops, and the first message on such a
// stream is resent. Each shard has unique contents, so that a reused buffer is detected.
func TestShardsAreIntactAfterReconnect(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	d := nodetest.NewDrive(id.Drive{7})
	lender := serveDrives(t, nil, d)
	front := rpctest.New(t, func(c *rpc.Config) { c.Role = rpc.Front })
	proxy := rpctest.NewProxy(t, lender.Address)
	r := newRemote(t, front, proxy.Address, id.Drive{7}, nil)
	refreshStatus(t, front, proxy.Address, r)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	const writers, length = 24, 60_000
	bytesOf := func(n uint64) []byte {
		b := node.AllocBlock(length)
		rand.NewChaCha8([32]byte{byte(n), byte(n >> 8), 1}).Read(b)
		return b
	}
	spec := func(n uint64) node.Spec {
		return node.Spec{Shard: node.Shard{Data: id.Data{0, 0, 0, 1, byte(n), byte(n >> 8)}}, K: 1, M: 2, BlockLen: blockLen, Length: length}
	}
	wrong := 0
	for round := range uint64(10) {
		var all sync.WaitGroup
		written := make([]bool, writers*8)
		for w := range writers {
			all.Go(func() {
				for i := range 8 {
					n := round*1000 + uint64(w*8+i)
					s, err := r.Create(ctx, spec(n))
					if err != nil {
						continue
					}
					if err = s.WriteBlock(ctx, bytesOf(n), node.Checksum(bytesOf(n))); err == nil {
						err = s.Commit(ctx)
					}
					s.Abort()
					written[w*8+i] = err == nil
				}
			})
		}
		all.Wait()
		dst := make([]byte, length)
		for i, ok := range written {
			n := round*1000 + uint64(i)
			if !ok {
				continue
			}
			if _, err := d.ReadBlock(ctx, spec(n), 0, 0, dst); err != nil || !bytes.Equal(dst, bytesOf(n)) {
				wrong++
			}
		}
		proxy.DropConnections() // breaks all pooled streams
		waitFor(t, "the connections to close", func() bool { return proxy.OpenConns() == 0 })
	}
	if wrong > 0 {
		t.Errorf("%d acknowledged shards have the wrong contents", wrong)
	}
}
