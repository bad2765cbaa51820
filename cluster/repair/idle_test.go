package repair

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/erasure/fanout"
	"holdfast/internal/kind"
	"holdfast/node/sketch"
)

// The leader must not report idle while it repairs data that another node has queued.
func TestNotIdleWhileProcessingQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newLargeGroup(t, 1)
		c.checkDelay = time.Second
		if w.runIterations(1); !w.repair.Idle() {
			t.Fatal("not idle with an empty queue")
		}
		c.queue = append(c.queue, c.records[0])
		var look sync.WaitGroup
		look.Go(func() { w.repair.runIteration(t.Context()) })
		if synctest.Wait(); w.repair.Idle() {
			t.Error("idle while data is on the queue")
		}
		look.Wait()
	})
}

// missingFirstShard reports shard 0 of all data as missing.
type missingFirstShard struct{ *largeGroup }

func (s missingFirstShard) CheckShard(ctx context.Context, ref fanout.Ref, i int, to *sketch.Sketch) error {
	if i == 0 {
		return kind.New(kind.NotFound, "no such shard")
	}
	return s.largeGroup.CheckShard(ctx, ref, i, to)
}

// Scripts wait for a scrub and then for full redundancy. A node must therefore not be idle from the
// moment its scrub finds damage until every leader has had time to poll its queue.
func TestNotIdleAfterScrubFoundDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newLargeGroup(t, 20)
		w.repair.cfg.Shards, c.checkDelay = missingFirstShard{c}, time.Second
		w.repair.cfg.Groups = newGroupsLeading(0) // other nodes lead the object groups
		w.runIterations(1)
		var scrub sync.WaitGroup
		scrub.Go(func() { w.repair.scrub(t.Context(), false) })
		if time.Sleep(2 * c.checkDelay); w.repair.Stats().Damaged == 0 || w.repair.Idle() {
			t.Errorf("idle although the scrub has found damage: %+v", w.repair.Stats())
		}
		scrub.Wait()
		if time.Sleep(pollInterval); w.repair.Idle() {
			t.Error("idle before the leaders could poll their queues")
		}
		if time.Sleep(pollInterval); !w.repair.Idle() {
			t.Error("not idle after two poll intervals")
		}
	})
}
