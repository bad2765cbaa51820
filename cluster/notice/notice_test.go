package notice_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/notice"
	"holdfast/internal/id"
	"holdfast/internal/rpc/rpctest"
	"holdfast/internal/sim"
	"holdfast/proto/metapb"
)

const believed = 300 * time.Millisecond

// runSimulated runs a test with a fake clock and an in-memory network; see rpctest.Bubble.
func simulated(t *testing.T, test func(testing.TB)) {
	t.Helper()
	rpctest.Bubble(t, sim.NewNetwork(rand.New(rand.NewPCG(1, 1))).Host("127.0.0.1"), test)
}

// newTestNode starts a node with a Broadcaster. The returned channel receives the node's
// invalidations.
func front(t testing.TB, view *cluster.View, reads ...id.Data) (*rpctest.Node, *notice.Board, chan string) {
	t.Helper()
	n, forgotten := rpctest.New(t, nil), make(chan string, 8)
	told := func(data []id.Data) {
		for _, d := range data {
			forgotten <- d.String()
		}
	}
	b, err := notice.New(notice.Config{
		Dialer: n.Pool, View: func() *cluster.View { return view }, Forget: func(name string) { forgotten <- name }, Believed: believed,
		Changed: told, Doubted: told,
		Reading: func(data []id.Data) (read []id.Data) {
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

func TestABucketIsGoneWhenAllHaveForgottenIt(t *testing.T) {
	simulated(t, func(t testing.TB) {
		view := &cluster.View{}
		_, here, own := front(t, view)
		b, _, told := front(t, view)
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
		if err := here.BucketChanged(t.Context(), "photos"); err != nil || time.Since(start) >= believed {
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
			if took := time.Since(start); took < believed {
				t.Errorf("%s may cache the bucket for %v, but BucketChanged returned after %v", name, believed, took)
			}
		}
	})
}

// TestDataChangedReachesLiveNodes checks that an offline node does not make the broadcast fail.
func TestAllNodesForgetDataThatChanged(t *testing.T) {
	simulated(t, func(t testing.TB) {
		view := &cluster.View{}
		_, here, own := front(t, view)
		other, _, told := front(t, view)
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
func TestAllNodesSayWhatTheyRead(t *testing.T) {
	simulated(t, func(t testing.TB) {
		view := &cluster.View{}
		_, here, _ := front(t, view, id.Data{1})
		other, _, _ := front(t, view, id.Data{2}, id.Data{9})
		view.Nodes = []cluster.NodeView{
			{Local: true, Alive: true, PeerAddress: "127.0.0.1:1"}, {Alive: true, PeerAddress: other.Address}, {PeerAddress: "127.0.0.1:1"},
		}
		read, err := here.Reading(t.Context(), []id.Data{{1}, {2}, {3}})
		if err != nil || !slices.Equal(read, []id.Data{{1}, {2}}) {
			t.Errorf("ActiveReads = %v, %v", read, err)
		}
		view.Nodes = append(view.Nodes, cluster.NodeView{Alive: true, PeerAddress: "127.0.0.1:1"})
		if _, err := here.Reading(t.Context(), []id.Data{{3}}); err == nil {
			t.Error("no error although a live node did not respond")
		}
	})
}
