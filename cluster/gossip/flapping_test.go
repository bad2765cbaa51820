package gossip

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestFlappingNodeIsSummarizedInLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		defer w.close()
		w.startConnected(3)
		for i := range 20 {
			w.net.isolate(hostIP(3), i%2 == 0)
			time.Sleep(15 * time.Second)
		}
		time.Sleep(3 * time.Minute)
		if l := w.logs[1]; l.count("a node joined") > 5 || l.count("is unstable") != 1 || l.count("is stable again") != 1 {
			t.Errorf("log:\n%s", l)
		}
	})
}
