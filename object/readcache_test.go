package object

import (
	"bytes"
	"io"
	"testing"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
	"holdfast/node/cache"
	"holdfast/node/client"
)

// TestCorruptCachedBlockIsEvicted caches a corrupt block, then fails its drive and rebuilds the
// shard correctly. Later reads must not use the cached block.
func TestCorruptCachedBlockIsEvicted(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		var drives []node.Drive
		for i := range 7 {
			drives = append(drives, nodetest.NewDrive(id.Drive{byte(i + 1)}))
		}
		s := newStoreWithDrives(t, client.NewDrives(drives...), drives, 0)
		kept, err := cache.New(cache.MinBytes)
		must(t, err)
		f, err := fanout.New(fanout.Config{Drives: client.NewDrives(s.drives...), Cache: kept, IsLocal: func(id.Drive) bool { return false }})
		must(t, err)
		s.Engine, err = New(Config{Metadata: s.meta, Shards: f, Placer: s.placer, Scheme: erasure.Scheme{K: 4, M: 2}})
		must(t, err)
		body := s.randomBytes(400_000)
		s.put("k", body, nil)
		d := s.drives[0].(*nodetest.Drive)
		data := s.listDataIDs(d)[0]
		d.ForgeBlock(node.Shard{Data: data}, 0)
		for range 3 {
			if got, _, err := s.get(GetRequest{Key: "k"}); err == nil && !bytes.Equal(got, body) {
				t.Fatal("the read succeeded with corrupt data")
			}
		}
		l := erasure.Layout{Scheme: erasure.Scheme{K: 4, M: 2}, Length: int64(len(body))}
		page, err := d.List(t.Context(), node.Shard{}, 1)
		must(t, err)
		l.BlockLen = int(page[0].BlockLen)
		ref := fanout.Ref{Data: data, Layout: l, Drives: s.placer.drives[:6]}
		d.SetOffline(true)
		must(t, f.Rebuild(t.Context(), ref, []int{0}, s.placer.drives[6:]))
		must(t, shardmove.Swap(t.Context(), s.meta, time.Now().UnixMilli(), ref, []shardmove.Move{{Index: 0, To: s.placer.drives[6]}}))
		var x VerifyStats
		for g := range s.meta.Groups() {
			a, err := s.VerifyObjects(t.Context(), g+1, io.Discard, func(float64) {})
			must(t, err)
			x.Read += a.Read
		}
		got, _, err := s.get(GetRequest{Key: "k"})
		if err != nil || !bytes.Equal(got, body) {
			t.Errorf("read failed although all shards are intact (deep scrub verified %d objects): %v", x.Read, err)
		}
	})
}
