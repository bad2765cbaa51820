package metabackup

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/proto/metapb"
)

type testHold struct {
	held, marked, restored atomic.Bool
	interrupted            time.Time
}

func (h *testHold) Hold(context.Context) error { h.held.Store(true); return nil }
func (h *testHold) Release()                   { h.held.Store(false) }

func (h *testHold) InterruptedHold() (time.Time, bool, bool) {
	return h.interrupted, false, h.held.Load()
}
func (h *testHold) RestoreHold() error { h.restored.Store(true); return nil }

func (h *testHold) MarkHeld(since time.Time) error {
	h.marked.Store(!since.IsZero())
	return nil
}

func (h *testHold) CheckHold() error {
	if !h.held.Load() {
		return errors.New("not held")
	}
	return nil
}

// wantError fails the test unless err contains text. An empty text requires nil.
func (c *testCluster) wantError(text string) func(Hold, error) {
	return func(_ Hold, err error) {
		c.Helper()
		if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
			c.Fatalf("error = %v, want %q", err, text)
		}
	}
}

func (c *testCluster) beginHold() {
	j, ctx := c.jobs[0], c.Context()
	c.wantError("")(j.BeginHold(ctx, "a", 2*interval))
	c.wantError("did not finish")(j.CheckHold(ctx, "a"))
	c.wantError("no new metadata backup")(j.ConfirmHold(ctx, "a"))
	c.after(0)
	c.wantError("")(j.ConfirmHold(ctx, "a"))
	c.wantError("")(j.CheckHold(ctx, "a"))
}

func TestInterruptedHoldFailsAndEndsEverywhere(t *testing.T) {
	for reason, interrupt := range map[string]func(*testCluster){
		"expired":   func(*testCluster) { time.Sleep(2 * interval) },
		"not held":  func(c *testCluster) { c.holds[8].Release() },
		"offline":   func(c *testCluster) { c.view.Drives[8].Alive = false },
		"restarted": func(c *testCluster) { c.jobs[2], _ = New(c.jobs[2].cfg) },
		"ended":     func(c *testCluster) { c.jobs[2].EndHold(c.Context(), "a") },
	} {
		withCluster(t, func(c *testCluster) {
			c.beginHold()
			interrupt(c)
			go c.jobs[0].WatchHolds(c.Context())
			time.Sleep(2 * holdPollInterval)
			if h := &c.holds[0]; h.held.Load() || h.marked.Load() {
				c.Errorf("%s: another node still keeps the hold", reason)
			}
			c.wantError(reason)(c.jobs[1].CheckHold(c.Context(), "a"))
			c.wantError(reason)(c.jobs[1].BeginHold(c.Context(), "a", time.Hour))
		})
	}
}

func TestHoldNeedsEveryNodeWithData(t *testing.T) {
	withCluster(t, func(c *testCluster) {
		c.beginHold()
		c.outdated = "2"
		c.wantError("upgraded")(c.jobs[0].CheckHold(c.Context(), "a"))
		c.outdated, c.jobs[2], c.view.Nodes[2].Alive = "", nil, false
		c.wantError("did not respond")(c.jobs[0].CheckHold(c.Context(), "a"))
		for i := 6; i < 9; i++ {
			c.view.Drives[i].State = metapb.Drive_RETIRED
		}
		c.wantError("drives have changed")(c.jobs[0].CheckHold(c.Context(), "a"))
		c.jobs[0].EndHold(c.Context(), "a")
		c.wantError("")(c.jobs[0].BeginHold(c.Context(), "b", time.Hour))
	})
}

func TestHoldExcludesOtherBackups(t *testing.T) {
	withCluster(t, func(c *testCluster) {
		c.after(startDelay)
		c.beginHold()
		c.wantError("another backup")(c.jobs[1].BeginHold(c.Context(), "b", time.Hour))
		c.jobs[1].EndHold(c.Context(), "b")
		if _, err := c.jobs[1].Start(c.Context()); !errors.Is(err, errHeld) {
			c.Errorf("Start = %v", err)
		}
		if s := c.after(interval + time.Minute); !s.Hold.IsActive() || !c.holds[0].marked.Load() || c.stepErr != nil {
			c.Errorf("status = %+v, %v", s, c.stepErr)
		}
		c.wantBackups(101, 102)
		c.jobs[1].EndHold(c.Context(), "a")
		c.after(0)
		c.wantBackups(102, 104)
	})
}

func TestHoldIsRestoredOnlyIfObjectsAreLost(t *testing.T) {
	for _, lost := range []bool{false, true} {
		withCluster(t, func(c *testCluster) {
			c.beginHold()
			c.wantError("the current hold is a")(c.jobs[0].CheckHold(c.Context(), "typo"))
			for i := range c.holds {
				c.holds[i].interrupted = c.jobs[0].hold.Load().Backup
			}
			for i, j := range c.jobs {
				j.cfg.CheckObjects = func(context.Context) (bool, bool) { return false, lost }
				c.jobs[i], _ = New(j.cfg)
			}
			c.wantError("restarted")(c.jobs[0].CheckHold(c.Context(), "a"))
			_, err := c.jobs[0].RestoreHold(c.Context(), c.jobs[0].hold.Load().ID)
			if (err == nil) != lost || c.holds[8].restored.Load() != lost {
				c.Errorf("objects are lost: %t; RestoreHold = %v", lost, err)
			}
		})
	}
}
