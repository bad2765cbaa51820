package cluster

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/meta/documents"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
)

func TestDeletionsPauseUntilAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ctx := newFakeGroup(), t.Context()
		status := raftgroup.Status{Groups: []raftgroup.GroupStatus{{Leader: id.Drive{1}}, {Group: 1}}}
		guard := DeletionGuard{Metadata: m, Status: func(context.Context) raftgroup.Status { return status }}
		if _, err := guard.IsPaused(ctx, 1); err == nil {
			t.Error("a group without a leader counts as not recovered")
		}
		status.Groups[1].Leader = id.Drive{1}
		expect := func(event string, eventErr error, want bool) Recoveries {
			t.Helper()
			time.Sleep(maxVerdictAge)
			paused, err := guard.IsPaused(ctx, 1)
			all, listErr := SyncRecoveries(ctx, m, nil)
			if err = errors.Join(eventErr, err, listErr); err != nil || paused != want {
				t.Fatalf("%s: paused = %t, error: %v", event, paused, err)
			}
			return all
		}
		expect("expired rollback of 0.5.0", documents.Put(ctx, m, "rollback", "last", time.Now().AddDate(0, 0, -8)), false)
		expect("recent rollback of 0.5.0", documents.Put(ctx, m, "rollback", "last", time.Now()), true)
		time.Sleep(2 * legacyGracePeriod)
		expect("acknowledgment", expect("two weeks", nil, true).Acknowledge(ctx, m), false)

		status.Groups[0].Recoveries = []history.Recovery{{ID: "a", Source: "replica"}}
		outdated := expect("forced quorum", nil, true)
		status.Groups[1].Recoveries = status.Groups[0].Recoveries
		all := expect("second group", nil, true)
		expect("outdated acknowledgment", outdated.Acknowledge(ctx, m), true)
		expect("acknowledgment", all.Acknowledge(ctx, m), false)

		status.Drives = []raftgroup.DriveStatus{{Kept: []raftgroup.KeptReplica{{Group: 1}}}}
		expect("kept replica", nil, true)
		status.Drives = nil
		expect("acknowledgment", expect("outage of its node", nil, true).Acknowledge(ctx, m), false)

		all = expect("unannounced rollback", RecordUnannouncedRollback(ctx, m, "x", time.Now()), true)
		expect("acknowledgment", all.Acknowledge(ctx, m), false)
		expect("same evidence", RecordUnannouncedRollback(ctx, m, "x", time.Now()), false)
	})
}
