package server_test

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/node"
	"holdfast/node/client"
)

// The test rebuilds intact shards after dropping the connections, and checks that their contents
// are unchanged.
func TestRepairedShardsAreIntactAfterReconnect(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	front := rpctest.New(t, nil)
	var (
		drives  []node.Drive
		names   []id.Drive
		router  = client.NewDrives()
		objects = 60
	)
	for n := range 8 {
		names = append(names, id.Drive{byte(n + 1)})
		drives = append(drives, nodetest.NewDrive(names[n]))
	}
	lender := serveDrives(t, nil, drives...)
	proxy := rpctest.NewProxy(t, lender.Address)
	for n := range 8 {
		r := newRemote(t, front, proxy.Address, names[n], nil)
		refreshStatus(t, front, proxy.Address, r)
		router.Add(r)
	}
	f, err := fanout.New(fanout.Config{Drives: router})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	const length = 300_000
	layout := erasure.Layout{Scheme: erasure.Scheme{K: 5, M: 3}, BlockLen: erasure.BlockLen(5), Length: length}
	refs, want := make([]fanout.Ref, objects), make([][][]byte, objects)
	shardsOf := func(o int) [][]byte {
		all := make([][]byte, 8)
		for i := range all {
			s := layout.Spec(refs[o].Data, i)
			all[i] = make([]byte, s.BlockSize(0))
			if _, err := drives[i].ReadBlock(ctx, s, 0, 0, all[i]); err != nil {
				t.Fatal(err)
			}
		}
		return all
	}
	for o := range objects {
		data := make([]byte, length)
		rand.NewChaCha8([32]byte{byte(o)}).Read(data)
		spec := fanout.PutSpec{Data: id.Data{0, 0, 0, 1, byte(o)}, Scheme: layout.Scheme, BlockLen: layout.BlockLen, Length: length, Drives: names, Margin: 3}
		placed, err := f.Put(ctx, spec, bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		refs[o] = fanout.Ref{Data: spec.Data, Layout: layout, Drives: placed}
		want[o] = shardsOf(o)
	}
	rebuilt := atomic.Int64{}
	for range 4 {
		proxy.DropConnections()
		waitFor(t, "the connections to close", func() bool { return proxy.OpenConns() == 0 })
		var all sync.WaitGroup
		for o := range objects {
			all.Go(func() {
				i := o % 8
				if err := f.Rebuild(ctx, refs[o], []int{i}, []id.Drive{names[i]}); err == nil {
					rebuilt.Add(1)
				}
			})
		}
		all.Wait()
	}
	wrong := 0
	for o := range objects {
		for i, b := range shardsOf(o) {
			if !bytes.Equal(b, want[o][i]) {
				wrong++
			}
		}
	}
	if rebuilt.Load() == 0 {
		t.Error("nothing was rebuilt")
	}
	if wrong > 0 {
		t.Errorf("%d of %d intact shards were corrupted by a successful repair", wrong, 8*objects)
	}
}
