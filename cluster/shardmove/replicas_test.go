package shardmove_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/wait"
)

type slowMover time.Duration

func (m slowMover) MoveReplica(ctx context.Context, _ uint32, _, _ id.Drive) error {
	return wait.Sleep(ctx, time.Duration(m))
}

func TestMoveHasNoTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := shardmove.MoveReplica(t.Context(), slowMover(2*time.Hour), 1, id.Drive{1}, id.Drive{2}, func() bool { return true }); err != nil {
			t.Error(err)
		}
	})
}
