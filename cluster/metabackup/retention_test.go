package metabackup

import (
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/meta/replica"
)

// A backup that was unreadable during a rollback can be newer than the restored state.
func TestBackupFromBeforeRollbackIsPermanent(t *testing.T) {
	now, drives := time.Now(), []id.Drive{{1}, {2}, {3}}
	var all []generation
	for age, index := range []uint64{replica.RollbackIndexJump + 600, replica.RollbackIndexJump + 410, 500} {
		all = append(all, generation{Copy: Copy{Time: now.AddDate(0, 0, -age), Index: index, Term: 5, Size: 1000}, drives: drives, inUse: drives})
	}
	if obsolete, permanent := planRetention(all, now); len(obsolete) > 0 || len(permanent) != 1 || permanent[0].Index != 500 {
		t.Errorf("obsolete: %+v, permanent: %+v", obsolete, permanent)
	}
}
