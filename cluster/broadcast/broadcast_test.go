package broadcast_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/broadcast"
	"holdfast/internal/id"
	"holdfast/internal/sim"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/proto/metapb"
)

const cacheTTL = 300 * time.Millisecond

// runSimulated runs a test with a fake clock and an in-memory network; see rpctest.Bubble.
func runSimulated(t *testing.T, test func(testing.TB)) {
	t.Helper()
	rpctest.Bubble(t, sim.NewNetwork(rand.New(rand.NewPCG(1, 1))).Host("127.0.0.1"), test)
}

// newTestNode starts a node with a Broadcaster. The returned channel receives the node's
// invalidations.
func newTestNode(t testing.TB, view *cluster.View, reads ...id.Data) (*rpctest.Node, *broadcast.Broadcaster, chan string) {
	t.Helper()
	n, forgotten := rpctest.New(t, nil), make(chan string, 8)
	told := func(data []id.Data) {
		for _, d := range data {
			forgotten <- d.String()
		}
	}
	b, err := broadcast.New(broadcast.Config{
		Dialer: n.Pool, View: func() *cluster.View { return view }, InvalidateBucket: func(name string) { forgotten <- name }, BucketCacheTTL: cacheTTL,
		InvalidateData: told, MarkSuspect: told,
		ActiveReads: func(data []id.Data) (read []id.Data) {
			return slices.DeleteFunc(slices.Clone(data), func(d id.Data) bool { return !slices.Contains(reads, d) })
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Register(n.Server); err != nil {
		t.Fatal(err)
	}
	return n.Serve(t), b, forgotten
}

func TestBucketChangedWaitsForAllCaches(t *testing.T) {
	runSimulated(t, func(t testing.TB) {
		view := &cluster.View{}
		_, here, own := newTestNode(t, view)
		b, _, told := newTestNode(t, view)
		view.Nodes = []cluster.NodeView{
			{Local: true, Alive: true, PeerAddress: "127.0.0.1:1"},
			{Alive: true, PeerAddress: b.Address},
		}
		if err := here.BucketChanged(t.Context(), "photos"); err != nil {
			t.Fatal(err)
		}
		if name := <-told; name != "photos" || len(own) > 0 {
			t.Errorf("invalidated bucket %q", name)
		}

		view.Nodes = append(view.Nodes, cluster.NodeView{State: metapb.Node_GONE, PeerAddress: "127.0.0.1:1"})
		start := time.Now()
		if err := here.BucketChanged(t.Context(), "photos"); err != nil || time.Since(start) >= cacheTTL {
			t.Errorf("waited for a removed node: %v, %v", time.Since(start), err)
		}

		for name, node := range map[string]cluster.NodeView{
			"one that cannot be reached": {Alive: true, PeerAddress: "127.0.0.1:1"},
			"one that is not alive":      {PeerAddress: b.Address},
		} {
			view.Nodes = append(view.Nodes[:2:2], node)
			start := time.Now()
			if err := here.BucketChanged(t.Context(), "photos"); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(start); took < cacheTTL {
				t.Errorf("%s may cache the bucket for %v, but BucketChanged returned after %v", name, cacheTTL, took)
			}
		}
	})
}

// TestDataChangedReachesLiveNodes checks that an offline node does not make the broadcast fail.
func TestDataChangedReachesLiveNodes(t *testing.T) {
	runSimulated(t, func(t testing.TB) {
		view := &cluster.View{}
		_, here, own := newTestNode(t, view)
		other, _, told := newTestNode(t, view)
		view.Nodes = []cluster.NodeView{
			{Local: true, Alive: true, PeerAddress: "127.0.0.1:1"}, {Alive: true, PeerAddress: other.Address}, {PeerAddress: "127.0.0.1:1"},
		}
		data := id.Data{7}
		if err := here.DataChanged(t.Context(), []id.Data{data}); err != nil || len(told) != 1 || <-told != data.String() || len(own) != 0 {
			t.Errorf("%v, %d notices", err, len(told))
		}
	})
}

// TestActiveReadsQueriesAllNodes also checks that an unresponsive live node causes an error instead
// of counting as idle.
func TestActiveReadsQueriesAllNodes(t *testing.T) {
	runSimulated(t, func(t testing.TB) {
		view := &cluster.View{}
		_, here, _ := newTestNode(t, view, id.Data{1})
		other, _, _ := newTestNode(t, view, id.Data{2}, id.Data{9})
		view.Nodes = []cluster.NodeView{
			{Local: true, Alive: true, PeerAddress: "127.0.0.1:1"}, {Alive: true, PeerAddress: other.Address}, {PeerAddress: "127.0.0.1:1"},
		}
		read, err := here.ActiveReads(t.Context(), []id.Data{{1}, {2}, {3}})
		if err != nil || !slices.Equal(read, []id.Data{{1}, {2}}) {
			t.Errorf("ActiveReads = %v, %v", read, err)
		}
		view.Nodes = append(view.Nodes, cluster.NodeView{Alive: true, PeerAddress: "127.0.0.1:1"})
		if _, err := here.ActiveReads(t.Context(), []id.Data{{3}}); err == nil {
			t.Error("no error although a live node did not respond")
		}
	})
}
