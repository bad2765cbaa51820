package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/secret"
)

// TestNodesStayAliveDuringSecretRotation applies each rotation step to the nodes at different
// times.
func TestNodesStayAliveDuringSecretRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(3)
		former, next := testSecret(t, "s"), testSecret(t, "t")
		for _, step := range [][]secret.Cluster{{former, next}, {next}} {
			for n := 1; n <= 3; n++ {
				if err := w.all[n].SetSecrets(step); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Second)
			}
		}
		time.Sleep(time.Minute)
		for n := 1; n <= 3; n++ {
			if dead := w.logs[n].count("not responding to gossip") + w.logs[n].count("different cluster secret"); dead > 0 {
				t.Errorf("node %d lost others:\n%s", n, w.logs[n])
			}
		}
		w.start(4, nil) // uses the old secret
		w.start(5, func(c *Config) { c.Secrets = []secret.Cluster{next} })
		time.Sleep(time.Minute)
		if got := w.aliveNodes(1); got != "2 3 5" {
			t.Errorf("after the former secret was dropped, node 1 sees %q", got)
		}
	})
}
