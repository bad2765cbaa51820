//go:build integration

package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/api/admin"
	"holdfast/cluster/operations"
	"holdfast/internal/testsupport/aging"
	"holdfast/internal/testsupport/servertest"
)

// scanLost returns the keys of the missing versions, and the rollback.
func (w *restoreFixture) scanLost(t *testing.T) (missing []string, rollback *operations.Rollback) {
	for after := ""; ; {
		var page admin.LostPage
		callAdminJSON(t, w.first, "GET", "lost?after="+after, &page)
		for _, v := range page.Versions {
			if v.Missing {
				missing = append(missing, v.Bucket+"/"+v.Key)
			}
		}
		if after = page.After; after == "" {
			return missing, page.Rollback
		}
	}
}

func TestLostNamesVersionsThatLiveCopyLacks(t *testing.T) {
	t.Parallel()
	for _, logIsUsable := range []bool{false, true} {
		t.Run(fmt.Sprint("usable log: ", logIsUsable), func(t *testing.T) { testLostNamesVersions(t, logIsUsable) })
	}
}

func testLostNamesVersions(t *testing.T, logIsUsable bool) {
	t.Parallel()
	w := newRestoreFixture(t, 1, 1)
	requireNoErrors(t, aging.Age(t.Context(), w.putPlain, w.drives, nil))
	w.putObjects(t, 1000)
	w.backUpMetadata(t)
	written := time.Now()
	w.first.Put(t, "in-table", servertest.Payload(20_000), w.key)
	for range 5 { // more than the memtables and the Raft log can hold
		requireNoErrors(t, aging.Churn(t.Context(), w.putPlain))
	}
	w.first.Put(t, "in-log", servertest.Payload(100), w.key)
	w.first.Put(t, "object0", servertest.Payload(100), w.key)
	w.copyLive(t, "")
	for _, name := range []string{"MANIFEST", "MANIFEST.history"} {
		requireNoErrors(t, os.Remove(filepath.Join(w.drives[0]+".copy", "badger", name)))
	}
	if raft := filepath.Join(w.drives[0]+".copy", "raft"); !logIsUsable {
		requireNoErrors(t, os.Rename(raft, raft+".damaged"))
	}
	delete(w.objects, "object0")
	w.restoreCopies(t)

	missing, rollback := w.scanLost(t)
	if (!logIsUsable || len(missing) > 0) && (rollback == nil || rollback.From.IsZero() || rollback.From.After(written) || rollback.To.Before(written)) {
		t.Fatalf("rollback = %+v, want a period that includes %v", rollback, written)
	}
	for _, key := range []string{"in-table", "in-log", "object0", "object1"} {
		info, err := w.first.StatObject(t.Context(), "bucket", key, minio.StatObjectOptions{ServerSideEncryption: w.key})
		exists := err == nil && (key != "object0" || info.Size == 100) // a usable log can continue from the backup
		if slices.Contains(missing, "bucket/"+key) == exists || key == "in-table" && exists && !logIsUsable {
			t.Errorf("%s exists: %t; missing versions: %v", key, exists, missing)
		}
	}
	w.first.Put(t, "in-table", servertest.Payload(20_000), w.key)
	if missing, _ := w.scanLost(t); slices.Contains(missing, "bucket/in-table") {
		t.Error("an object is still missing after it was written again")
	}
	code := waitForStatus(t, w.first, "the recovery is reported", func(s operations.Status) bool { return s.RecoveryCode != "" }).RecoveryCode
	_, err := w.first.Operator.AcknowledgeRecoveries(t.Context(), code)
	if missing, rollback := w.scanLost(t); err != nil || len(missing) > 0 || rollback != nil {
		t.Errorf("after the acknowledgment: %v, %+v, %v", missing, rollback, err)
	}
}

// expectNoRollback fails the test if the scan for lost versions reports that writes may be missing.
func (w *restoreFixture) expectNoRollback(t *testing.T) {
	t.Helper()
	if missing, rollback := w.scanLost(t); len(missing) > 0 || rollback != nil {
		t.Errorf("a complete copy reports the missing versions %v and the rollback %+v", missing, rollback)
	}
}
