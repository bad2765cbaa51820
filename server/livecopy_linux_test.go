//go:build integration

package server_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"holdfast/cluster/metabackup"
	"holdfast/cluster/operations"
	"holdfast/internal/testsupport/aging"
	"holdfast/internal/testsupport/servertest"
	"holdfast/node/drive"
)

// copyLive copies a directory of each running drive to DRIVE.copy. It repeats the copy until the
// database did not change during it.
func (w *restoreFixture) copyLive(t *testing.T, dir string) {
	for _, d := range w.drives {
		manifest := func() string { b, _ := os.ReadFile(filepath.Join(d, "badger", "MANIFEST")); return string(b) }
		servertest.Eventually(t, "the copy is complete", func() bool {
			before, to := manifest(), filepath.Join(d+".copy", dir)
			err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(filepath.Join(d, dir))))
			if !errors.Is(err, fs.ErrNotExist) {
				requireNoErrors(t, err)
			}
			return err == nil && manifest() == before
		})
	}
}

// restoreCopies replaces the drives with their copies, and expects all objects and a recorded recovery.
func (w *restoreFixture) restoreCopies(t *testing.T) {
	w.restart(t, func(d string) { requireNoErrors(t, os.RemoveAll(d), os.Rename(d+".copy", d)) })
	w.checkRecovered(t)
}

func (w *restoreFixture) checkRecovered(t *testing.T) {
	w.waitReady(t)
	for name, body := range w.objects {
		w.first.CheckObject(t, name, body, w.key)
	}
	waitForStatus(t, w.first, "the recovery is reported", func(s operations.Status) bool { return s.RecoveryCode != "" })
	for _, d := range w.first.LocalDrives.All() {
		servertest.Eventually(t, "later damage needs an operator", func() bool { _, live := d.(*drive.Drive).LiveCopy(); return !live })
	}
}

func TestLiveCopyResumesAndNamesUnreadableObjects(t *testing.T) {
	t.Parallel()
	w := newRestoreFixture(t, 1, 1)
	requireNoErrors(t, aging.Age(t.Context(), w.putPlain, w.drives, nil))
	w.putObjects(t, 300_000)
	w.copyLive(t, "")
	w.first.Put(t, "during", servertest.Payload(300_000), w.key)
	for range 5 { // more than the memtables can hold
		requireNoErrors(t, aging.Churn(t.Context(), w.putPlain))
	}
	w.copyLive(t, "badger")
	w.restoreCopies(t)
	w.expectNoRollback(t)
	servertest.Eventually(t, "the scrub names the object whose shards were not copied", func() bool {
		var names []string
		for page, err := w.first.Lost.FindLostVersions(t.Context(), "bucket", nil, ""); err == nil; page, err = w.first.Lost.FindLostVersions(t.Context(), "bucket", page.Next, "") {
			for _, v := range page.Lost {
				names = append(names, v.Key)
			}
			if page.Next == nil {
				break
			}
		}
		return strings.Join(names, ",") == "during"
	})
}

func TestConsistentLiveCopyIsRecordedAsRecovery(t *testing.T) {
	t.Parallel()
	w := newRestoreFixture(t, 1, 1)
	w.putObjects(t, 1000)
	w.copyLive(t, "")
	w.restoreCopies(t)
	w.expectNoRollback(t)
}

// beginHold does the same as "holdfast admin backup begin".
func (w *restoreFixture) beginHold(t *testing.T) {
	var h metabackup.Hold
	callAdminJSON(t, w.first, "POST", "backup/hold/begin?id=a&expires=1h", &h)
	waitForStatus(t, w.first, "the backup is complete", func(s operations.Status) bool { return !s.Backup.Running && !s.Backup.Last.Before(h.Backup) })
	callAdminJSON(t, w.first, "POST", "backup/hold/confirm?id=a", &h)
}

func (w *restoreFixture) removeFromCopies(t *testing.T, dirs ...string) {
	for _, d := range w.drives {
		for _, dir := range dirs {
			requireNoErrors(t, os.RemoveAll(filepath.Join(d+".copy", dir)))
		}
	}
}

func (w *restoreFixture) waitForEndOfHold(t *testing.T) {
	waitForStatus(t, w.first, "the hold ends", func(s operations.Status) bool { return s.Backup.Hold == nil })
}

// restoreSnapshots is like restoreCopies, but the drives do not look like copies, and it checks nothing.
func (w *restoreFixture) restoreSnapshots(t *testing.T) {
	w.restart(t, func(d string) {
		requireNoErrors(t, os.RemoveAll(d), os.Rename(d+".copy", d))
		path := filepath.Join(d, drive.OriginName)
		b, err := os.ReadFile(path)
		requireNoErrors(t, err, os.WriteFile(path, bytes.Replace(b, []byte(`"file"`), []byte(`"ignored"`), 1), 0o600))
	})
	w.waitReady(t)
}

func forEachLayout(t *testing.T, test func(*testing.T, *restoreFixture)) {
	t.Parallel()
	for _, c := range []struct{ nodes, drives int }{{1, 1}, {1, 6}, {3, 1}} {
		t.Run(fmt.Sprint(c.nodes, "x", c.drives), func(t *testing.T) {
			t.Parallel()
			test(t, newRestoreFixture(t, c.nodes, c.drives))
		})
	}
}

func TestHeldCopyResumesFromStartOfHold(t *testing.T) {
	forEachLayout(t, func(t *testing.T, w *restoreFixture) {
		w.putObjects(t, 20_000)
		w.beginHold(t)
		w.copyLive(t, "")
		w.removeFromCopies(t, "badger", "raft")
		w.restoreCopies(t)
		w.expectNoRollback(t)
		w.waitForEndOfHold(t)
	})
}

func TestSnapshotsOfDifferentMomentsReturnToStartOfHold(t *testing.T) {
	forEachLayout(t, func(t *testing.T, w *restoreFixture) {
		w.putObjects(t, 20_000)
		w.beginHold(t)
		w.copyLive(t, "")
		w.first.Put(t, "object0", servertest.Payload(300_000), w.key)
		w.copyLive(t, "badger")
		w.copyLive(t, "raft")
		w.restoreSnapshots(t)
		var hold *metabackup.Hold
		waitForStatus(t, w.first, "the loss is reported", func(s operations.Status) bool { hold = s.Backup.Hold; return s.Repair.LostData > 0 })
		if hold == nil {
			t.Fatal("the old shards are not protected")
		}
		callAdminJSON(t, w.first, "POST", "backup/hold/restore?id="+hold.ID, hold)
		w.restart(t, nil)
		w.checkRecovered(t)
		w.waitForEndOfHold(t)
	})
}

func TestPowerCutInHoldKeepsNewerWrites(t *testing.T) {
	t.Parallel()
	w := newRestoreFixture(t, 3, 1)
	w.beginHold(t)
	w.putObjects(t, 20_000)
	w.copyLive(t, "")
	w.restoreSnapshots(t)
	w.waitForEndOfHold(t)
	for name, body := range w.objects {
		w.first.CheckObject(t, name, body, w.key)
	}
}

func TestHeldCopyWithoutBackupsUsesItsMetadata(t *testing.T) {
	t.Parallel()
	w := newRestoreFixture(t, 1, 1)
	w.beginHold(t)
	w.putObjects(t, 20_000)
	w.copyLive(t, "")
	w.removeFromCopies(t, "backup")
	w.restoreCopies(t)
}

func TestHungDriveDoesNotBlockLiveCopies(t *testing.T) {
	t.Parallel()
	w := newRestoreFixture(t, 1, 6)
	w.copyLive(t, "")
	pipe := filepath.Join(w.drives[0], drive.OriginName)
	w.restart(t, func(d string) {
		if requireNoErrors(t, os.RemoveAll(d), os.Rename(d+".copy", d)); d == w.drives[0] {
			requireNoErrors(t, os.Remove(pipe), syscall.Mkfifo(pipe, 0o600))
		}
	})
	defer func() { // ends the blocked call
		if f, err := os.OpenFile(pipe, os.O_RDWR, 0); err == nil {
			requireNoErrors(t, os.Remove(pipe), f.Close())
		}
	}()
	w.waitReady(t)
}

func TestRepairOfOneLiveCopyIsRecordedAsRecovery(t *testing.T) {
	t.Parallel()
	w := newRestoreFixture(t, 1, 6)
	w.putObjects(t, 1000)
	w.copyLive(t, "")
	w.restart(t, func(d string) {
		if d == w.drives[0] {
			requireNoErrors(t, os.RemoveAll(d), os.Rename(d+".copy", d), os.WriteFile(filepath.Join(d, "badger", "MANIFEST"), []byte("torn"), 0o600))
		}
	})
	w.checkRecovered(t)
}
