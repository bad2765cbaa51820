//go:build integration

package drive

import (
	"path/filepath"
	"testing"

	"holdfast/internal/slowtest"
	"holdfast/scripts/faults/disk"
)

func btrfsDrive(t *testing.T) (*disk.Btrfs, Config) {
	t.Helper()
	b, err := disk.MakeBtrfs(filepath.Join(t.TempDir(), "btrfs"), 2<<30)
	if err != nil {
		t.Skip("cannot create a btrfs file system:", err)
	}
	t.Cleanup(func() { check(t, b.Unmount()) })
	cfg := config(filepath.Join(b.Subvolume, "drive"))
	cfg.MemTableBytes = minMemTable
	return b, cfg
}

func TestBtrfsQuotaLimitsFreeSpace(t *testing.T) {
	t.Parallel()
	const quota = 200 << 20
	b, cfg := btrfsDrive(t)
	check(t, b.SetQuota(quota))
	d := open(t, cfg)
	defer closeDrive(t, d)
	if st := d.Status(); st.TotalBytes != quota || st.FreeBytes > quota || st.FreeBytes < quota/2 {
		t.Errorf("%d of %d bytes are free under a quota of %d", st.FreeBytes, st.TotalBytes, quota)
	}
}

// Without the ballast, this test kills the process with SIGBUS.
func TestHiddenQuotaTakesOnlyTheDriveOffline(t *testing.T) {
	if !slowtest.EnforceLimits() {
		t.Skip("on a busy machine a flush can overtake kv.Ballast.lendToFlush: run with TEST_LIMITS=1")
	}
	t.Parallel()
	b, cfg := btrfsDrive(t)
	check(t, b.SetHiddenQuota(40<<20))
	d := open(t, cfg)
	records := 0
	for ; setRecord(d, records, make([]byte, recordBytes)) == nil; records++ {
		if records > 20_000 {
			t.Fatal("the quota is not enforced")
		}
	}
	if !d.OutOfRoom() {
		t.Fatalf("the drive is not offline for lack of space: %v", d.Failed())
	}
	check(t, b.SetHiddenQuota(1<<30))
	check(t, d.AwaitRoom(t.Context()))
	_ = d.Close() // it repeats why the drive went offline
	d = open(t, cfg)
	defer closeDrive(t, d)
	for n := range records {
		wantRecord(t, d, n, true)
	}
}
