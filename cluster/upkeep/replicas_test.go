package upkeep_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/internal/beat"
	"holdfast/internal/id"
)

type slowMover time.Duration

func (m slowMover) MoveReplica(ctx context.Context, _ uint32, _, _ id.Drive) error {
	return beat.Sleep(ctx, time.Duration(m))
}

func TestMoveHasNoTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := upkeep.MoveReplica(t.Context(), slowMover(2*time.Hour), 1, id.Drive{1}, id.Drive{2}, func() bool { return true }); err != nil {
			t.Error(err)
		}
	})
}
