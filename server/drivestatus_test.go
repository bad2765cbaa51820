package server_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/server"
)

func TestDiskTypeOverridesReachStatus(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 3, erasure.Scheme{K: 2, M: 1})
	f.Config.Metadata = []string{filepath.Join(f.Dir, "metadata")}
	f.Config.Drive.SkipDiskDetection = true // the test may run on a hard disk
	f.Config.Rotational = map[string]bool{server.AllDataDrives: true, f.Config.Data[0]: false}
	s := waitForStatus(t, f.Start(t), "all drives report", func(s operations.Status) bool {
		return len(s.Drives) == 4 && !slices.ContainsFunc(s.Drives, func(d operations.DriveStatus) bool { return d.Total == 0 })
	})
	for _, d := range s.Drives {
		if want := slices.Contains(f.Config.Data[1:], d.Path); d.Rotational != want {
			t.Errorf("%s: Rotational = %t, want %t", d.Path, d.Rotational, want)
		}
	}
}

func TestRedundancyIsFullOnceDeletedDriveIsRetired(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 4, erasure.Scheme{K: 2, M: 1})
	f.Config.Network.RepairAfter = 3 * time.Second
	r := f.Start(t)
	waitForStatus(t, r, "redundancy is full", func(s operations.Status) bool { return s.Redundancy.Full })
	if err := os.Rename(f.Config.Data[0], filepath.Join(f.Dir, "elsewhere")); err != nil {
		t.Fatal(err)
	}
	waitForStatus(t, r, "the drive is retired and no problem is left", func(s operations.Status) bool {
		retired := slices.ContainsFunc(s.Drives, func(d operations.DriveStatus) bool { return d.State == operations.StateRetired })
		return retired && s.Redundancy.Full && len(s.Trouble) == 0
	})
	r.WaitFullRedundancy(t)
}
