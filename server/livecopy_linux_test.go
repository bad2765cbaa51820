//go:build integration

package server_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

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

func TestHeldCopyResumesFromStartOfHold(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ nodes, drives int }{{1, 1}, {3, 1}} {
		t.Run(fmt.Sprint(c.nodes, "x", c.drives), func(t *testing.T) {
			t.Parallel()
			w := newRestoreFixture(t, c.nodes, c.drives)
			w.putObjects(t, 20_000)
			since := w.backUpMetadata(t)
			for _, s := range w.servers {
				for _, d := range s.LocalDrives.All() {
					requireNoErrors(t, d.(*drive.Drive).MarkHeld(since))
				}
			}
			w.copyLive(t, "")
			w.first.Put(t, "object0", servertest.Payload(30_000), w.key)
			for range 2 {
				requireNoErrors(t, aging.Churn(t.Context(), w.putPlain))
			}
			w.copyLive(t, "badger")
			w.copyLive(t, "raft")
			w.restoreCopies(t)
			w.expectNoRollback(t)
		})
	}
}
