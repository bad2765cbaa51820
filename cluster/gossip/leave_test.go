package gossip

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
)

func TestLeavePropagatesImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(4)
		if err := w.all[3].Leave(); err != nil {
			t.Fatal(err)
		}
		if took := w.waitFor(time.Second, "3 has left", func() bool { return w.aliveNodes(1)+w.aliveNodes(2)+w.aliveNodes(4) == "2 41 41 2" }); took > 500*time.Millisecond {
			t.Errorf("it took %s", took)
		}
	})
}

// TestGracefulLeaveIsNotReportedAsFailure also checks that the node is rediscovered after a
// restart, even without a seed.
func TestGracefulLeaveIsNotReportedAsFailure(t *testing.T) {
	for n := 2; n <= 4; n += 2 {
		synctest.Test(t, func(t *testing.T) {
			w := newTestCluster(t)
			defer w.close()
			w.startConnected(n)
			began := time.Now()
			if err := errors.Join(w.all[1].Leave(), w.all[1].Close()); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > 2*time.Second {
				t.Errorf("leaving took %s", took)
			}
			time.Sleep(10 * time.Minute)
			for by := 2; by <= n; by++ {
				for _, m := range w.all[by].Members() {
					if one := m.ID == (id.Node{1}); m.Left != one || m.Alive == one || one && m.Node != testNode(1) {
						t.Errorf("%d sees %+v", by, m)
					}
				}
				if l := w.logs[by]; l.count("a node has left") != 1 || l.count("not responding to gossip") > 0 || l.count("cannot connect to the gossip") > 0 {
					t.Errorf("node %d says\n%s", by, l)
				}
			}
			w.start(1, func(c *Config) { c.Seeds = nil })
			w.waitFor(25*time.Second, "it is back", func() bool {
				return len(strings.Fields(w.aliveNodes(1))) == n-1 && strings.HasPrefix(w.aliveNodes(2), "1")
			})
		})
	}
}

// TestClosedConnectionIsNotReportedAsSecretMismatch covers a peer that closes connections because
// it is shutting down.
func TestClosedConnectionIsNotReportedAsSecretMismatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		stopping := w.net.open(hostIP(1))
		done := make(chan struct{})
		defer close(done)
		go func() {
			for {
				select {
				case c := <-stopping.streams:
					_ = c.SetReadDeadline(time.Now().Add(time.Second))
					_, _ = io.Copy(io.Discard, c)
					c.Close()
				case <-done:
					return
				}
			}
		}()
		w.start(2, nil)
		w.waitFor(time.Minute, "the log says so", func() bool { return w.logs[2].count("cannot connect to the gossip") > 0 })
		if text := w.logs[2].String(); !strings.Contains(text, "closed by peer") || strings.Contains(text, "with a different cluster secret") {
			t.Error(text)
		}
	})
}
