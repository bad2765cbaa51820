package metabackup

import (
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
)

// A backup that was unreadable during a rollback can be newer than the restored state.
func TestBackupFromBeforeRollbackIsPermanent(t *testing.T) {
	now, drives := time.Now(), []id.Drive{{1}, {2}, {3}}
	var all []generation
	for age, index := range []uint64{1<<36 + 600, 1<<36 + 410, 500} {
		all = append(all, generation{Copy: Copy{Time: now.AddDate(0, 0, -age), Index: index, Term: 5, Size: 1000}, drives: drives, inUse: drives})
	}
	if obsolete, permanent := planRetention(all, now); len(obsolete) > 0 || len(permanent) != 1 || permanent[0].Index != 500 {
		t.Errorf("obsolete: %+v, permanent: %+v", obsolete, permanent)
	}
}

func TestLineageDecidesWhichBackupIsPermanent(t *testing.T) {
	term := history.NextTerm(5, 1, 0)
	config := raftgroup.EmptyConfig()
	config.Lineage.Ends = []history.EntryID{{Index: 500, Term: term}}
	for _, newIndex := range []uint64{900, 1 << 36} {
		newer := Copy{Index: newIndex, Term: history.NextTerm(term, 1, 0)}
		newer.setLineage(config.Encode())
		for index, want := range map[uint64]int{500: 0, 501: 1} {
			if _, permanent := planRetention([]generation{{Copy: newer}, {Copy: Copy{Index: index, Term: term}}}, time.Now()); len(permanent) != want {
				t.Errorf("indexes %d and %d: %d permanent backups, want %d", index, newIndex, len(permanent), want)
			}
		}
	}
}

func TestQuarantinedBackupsAreNotManaged(t *testing.T) {
	report := &Report{Copies: []Copy{{Drive: id.Drive{1}}}, HasKept: true, Quarantined: []id.Drive{{1}}}
	inv := newInventory(&cluster.View{}, map[id.Node]*Report{{}: report}, time.Now())
	if err := inv.checkComplete(); err == nil || len(inv.generations) > 0 {
		t.Errorf("generations: %v; error of the key check: %v", inv.generations, err)
	}
}
