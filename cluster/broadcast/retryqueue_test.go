package broadcast

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
)

// TestBroadcastIsRetriedUntilDelivered covers a node that is unreachable for minutes and would
// otherwise serve stale data afterwards.
func TestBroadcastIsRetriedUntilDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		view := &cluster.View{Nodes: []cluster.NodeView{{PeerAddress: "a"}}}
		b := &Broadcaster{cfg: Config{View: func() *cluster.View { return view }}, done: make(chan struct{})}
		var last []id.Data
		calls, start := 0, time.Now()
		b.changes = retryQueue{broadcaster: b, call: func(_ context.Context, data []id.Data) error {
			calls++
			last = data
			if time.Since(start) < 2*time.Minute {
				return errors.New("no answer")
			}
			return nil // calls succeed, but the node is not marked alive yet
		}}
		b.QueueDataChanged(id.Data{1})
		time.Sleep(4 * time.Minute)
		if synctest.Wait(); calls < 20 || !b.changes.running {
			t.Errorf("in 4 minutes there were %d attempts to reach a node that is away", calls)
		}
		view.Nodes[0].Alive = true
		b.QueueDataChanged(id.Data{2})
		time.Sleep(retryInterval)
		if synctest.Wait(); len(last) != 2 || b.changes.running {
			t.Errorf("the recovered node received %v", last)
		}
		before := calls
		time.Sleep(time.Hour)
		if calls != before {
			t.Error("the broadcast is still being retried")
		}
		view.Nodes[0].Alive = false
		b.QueueDataChanged(id.Data{3})
		synctest.Wait()
		b.Close()
	})
}

// TestRepairCancelsSuspectBroadcast checks that retries stop after a repair, even if an offline
// node never received the broadcast.
func TestRepairCancelsSuspectBroadcast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		view := &cluster.View{Nodes: []cluster.NodeView{{PeerAddress: "a"}}}
		b := &Broadcaster{cfg: Config{View: func() *cluster.View { return view }}, done: make(chan struct{})}
		doubted := 0
		b.changes = retryQueue{broadcaster: b, call: func(context.Context, []id.Data) error { return nil }}
		b.suspects = retryQueue{broadcaster: b, call: func(context.Context, []id.Data) error { doubted++; return nil }}
		b.QueueDataSuspect(id.Data{1})
		time.Sleep(time.Minute)
		b.QueueDataChanged(id.Data{1})
		synctest.Wait()
		before := doubted
		time.Sleep(time.Minute)
		if doubted < 5 || doubted != before {
			t.Errorf("%d suspect broadcasts before the repair, %d after", before, doubted-before)
		}
		b.Close()
	})
}
