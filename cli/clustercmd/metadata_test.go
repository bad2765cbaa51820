package clustercmd

import (
	"testing"
	"time"

	"holdfast/cluster/metabackup"
)

func TestBackupSucceedsOnlyWithAllNewCopies(t *testing.T) {
	requested := time.Unix(1e9, 0)
	before := requested.Add(-time.Millisecond)
	for name, c := range map[string]struct {
		group        metabackup.GroupStatus
		done, failed bool
	}{
		"complete":     {metabackup.GroupStatus{Last: requested, Copies: 3}, true, false},
		"old backup":   {metabackup.GroupStatus{Last: before, Copies: 3}, false, false},
		"old failure":  {metabackup.GroupStatus{Failure: &metabackup.Failure{Time: before}}, false, false},
		"new failure":  {metabackup.GroupStatus{Last: before, Copies: 3, Failure: &metabackup.Failure{Time: requested}}, true, true},
		"missing copy": {metabackup.GroupStatus{Last: requested, Copies: 2}, true, true},
	} {
		status := &metabackup.Status{Copies: c.group.Copies, WantedCopies: 3, Groups: []metabackup.GroupStatus{c.group}}
		if _, done, err := checkBackupProgress(status, requested); done != c.done || (err != nil) != c.failed {
			t.Errorf("%s: done = %v, error = %v", name, done, err)
		}
	}
}
