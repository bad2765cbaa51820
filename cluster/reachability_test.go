package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCallsAreAbortedOnlyIfPollsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		defer r.stop()
		check := func(when, drive string, wantAborts int, wantAborted bool) {
			t.Helper()
			route, _ := r.routes.Drive(driveID(drive))
			f := route.(*fakeRemoteDrive)
			f.mu.Lock()
			defer f.mu.Unlock()
			if f.aborts != wantAborts || f.aborted != wantAborted {
				t.Errorf("%s: calls were aborted %d times, and unreachable is %t", when, f.aborts, f.aborted)
			}
		}
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.hung = true })
		waitFor(t, 5*time.Second, "b is not alive", func() bool { return !r.nodeView(t, "b").Alive })
		check("a hung node", "drive-b", 1, true)
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.hung = false })
		waitFor(t, 5*time.Second, "b is alive again", func() bool { return r.nodeView(t, "b").Alive })
		check("a node that has recovered", "drive-b", 1, false)

		r.gossip.update(func() {
			m := r.gossip.members[nodeID("c")]
			m.Left, m.Since = true, time.Now()
			r.gossip.members[m.ID] = m
		})
		advanceTime(5 * time.Second)
		check("a node that is shutting down", "drive-c", 0, false)
	})
}
