package formation

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestWaitReasonMentionsPreviousClusterFile covers emptied drives with a file left over from the
// old cluster. Suggesting --expect would not help in that case.
func TestWaitReasonMentionsPreviousClusterFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		h := p.addHost(1, func(c *Config) { c.Expect, c.PreviousClusterFile = 0, "/certs/cluster" }, 2)
		h.boot()
		time.Sleep(time.Minute)
		if text := h.former.WaitReason(); !strings.Contains(text, "delete /certs/cluster on all nodes") || strings.Contains(text, "--expect") {
			t.Error(text)
		}
		p.stopAll()
	})
}
