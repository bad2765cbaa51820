package server_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/cluster"
	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

func requireNoErrors(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// With the current token, the restored drive resembles a snapshot from just before a crash.
func TestRestoredDriveIsRebuiltBeforeRedundancyIsFull(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for _, hasCurrentToken := range []bool{false, true} {
		t.Run(fmt.Sprint("hasCurrentToken=", hasCurrentToken), func(t *testing.T) {
			t.Parallel()
			f := servertest.New(t, 3, erasure.Scheme{K: 2, M: 1})
			dir, snapshot, body := f.Config.Data[0], filepath.Join(f.Dir, "snapshot"), servertest.Payload(300_000)
			requireNoErrors(t, f.Start(t).Stop(), os.CopyFS(snapshot, os.DirFS(dir)))
			s := f.Start(t)
			requireNoErrors(t, s.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}))
			s.Put(t, "key", body, nil)
			requireNoErrors(t, s.Stop())
			if hasCurrentToken {
				requireNoErrors(t, os.Rename(filepath.Join(dir, "start.json"), filepath.Join(snapshot, "start.json")))
			}
			requireNoErrors(t, os.RemoveAll(dir), os.Rename(snapshot, dir))
			s = f.Start(t)
			servertest.Eventually(t, "full redundancy", func() bool { return s.Operator.Status(t.Context()).Redundancy.Full })
			requireNoErrors(t, s.Stop())
			f.Config.Data = f.Config.Data[:2]
			f.Start(t).CheckObject(t, "key", body, nil)
		})
	}
}

func TestDriveNewerThanMetadataNeedsAcknowledgment(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{K: 1})
	dir, snapshot := f.Config.Data[0], filepath.Join(f.Dir, "snapshot")
	run := func(wantPending bool) {
		t.Helper()
		s := f.Start(t)
		all, err := cluster.SyncRecoveries(t.Context(), s.Metadata, nil)
		requireNoErrors(t, err, s.Stop())
		if pending := all.Pending(); len(pending) > 0 != wantPending {
			t.Fatalf("pending recoveries: %v; want any: %t", pending, wantPending)
		}
	}
	run(false)
	requireNoErrors(t, os.CopyFS(snapshot, os.DirFS(dir)))
	run(false)
	requireNoErrors(t, os.Rename(filepath.Join(dir, "start.json"), filepath.Join(snapshot, "start.json")), os.RemoveAll(dir), os.Rename(snapshot, dir))
	run(true)
	run(true)
}
