package rebalance

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/planner"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/node"
)

// staleDrives reports a free space that never changes.
type staleDrives struct {
	shardmove.DriveResolver
	room int64
}

type staleDrive struct {
	node.Drive
	room int64
}

func (s staleDrives) Drive(name id.Drive) (node.Drive, bool) {
	d, ok := s.DriveResolver.Drive(name)
	return staleDrive{d, s.room}, ok
}

func (d staleDrive) Status() node.Status {
	st := d.Drive.Status()
	st.FreeBytes = shardmove.Margin(&st) + d.room
	return st
}

type leaderOfOne struct{ staticGroups }

func (leaderOfOne) IsLeader(group uint32) bool { return group == 1 }

// The leaders of the other groups see the same free space, and must not use it up together.
func TestNodeUsesOnlyItsShareOfUnreportedSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 3, 2)
		w.putObjects(1, 100_000)
		w.layout.update(func(v *cluster.View) { v.Scheme = scheme42 })
		ref, cfg := w.refs()[0], w.config()
		const shardsThatFit = 10 * testGroups
		cfg.Groups, cfg.Drives = leaderOfOne{}, staleDrives{cfg.Drives, shardsThatFit * (ref.Layout.Length/4 + 64)}
		r, err := New(cfg)
		must(t, err)
		started := 0
		for ; started <= shardsThatFit; started++ {
			step, release := r.space.claim(ref, false, isWork)
			if release == nil {
				if step.Reason != planner.Reclaiming {
					t.Errorf("step = %+v, want it to wait", step)
				}
				break
			}
			release(true)
			time.Sleep(statusLag / 20)
		}
		if started != shardsThatFit/testGroups {
			t.Errorf("%d steps were started, want %d", started, shardsThatFit/testGroups)
		}
	})
}
