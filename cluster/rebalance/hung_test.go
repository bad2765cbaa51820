package rebalance

import (
	"testing"
	"testing/synctest"

	"holdfast/cluster/planner"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
)

// A hung source or target drive must not block other moves. Its own shards move after it recovers.
func TestHungDriveDoesNotBlockOtherMoves(t *testing.T) {
	for how, c := range map[string]struct {
		op     nodetest.Op
		joined bool // the hung drive is one of the new drives
	}{
		"on reading": {nodetest.Read, false},
		"on writing": {nodetest.Write, true},
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestEnv(t, scheme42, 3, 3)
				w.putObjects(60, 30_000)
				b, stop := w.start(w.config())
				w.waitFor("idle", isBalanced(w, b))
				hung := w.layout.View().Drives[0].ID
				var release func()
				if !c.joined {
					release = w.drives[hung].Hang(c.op)
				}
				joined := w.addNode(3)
				if c.joined {
					hung = joined[0]
					release = w.drives[hung].Hang(c.op)
				}
				w.waitFor("other drives are balanced", func() bool { return w.countMisplacedExcept(hung) == 0 })
				release()
				w.waitFor("level", isBalanced(w, b))
				stop()
				w.readAll()
			})
		})
	}
}

// countMisplacedExcept counts the data that can move without the hung drive.
func (e *testEnv) countMisplacedExcept(hung id.Drive) (n int) {
	set := shardmove.NewDriveSet(e.layout.View())
	drives := set.PlannerDrives(shardmove.Conditions{})
	for i := range drives {
		drives[i].Online = drives[i].ID != hung
	}
	cluster := planner.New(set.View.SchemePolicy(), drives)
	for _, ref := range e.refs() {
		if cluster.Next(ref).Action == planner.Move {
			n++
		}
	}
	return n
}
