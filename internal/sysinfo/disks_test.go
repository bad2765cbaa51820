package sysinfo

import (
	"errors"
	"os"
	"slices"
	"testing"
)

func TestPartitionBelongsToItsDisk(t *testing.T) {
	sys := t.TempDir()
	if err := errors.Join(os.MkdirAll(sys+"/sda/sda2/partition", 0o700), os.MkdirAll(sys+"/dev/block", 0o700),
		os.Symlink(sys+"/sda/sda2", sys+"/dev/block/8:2")); err != nil {
		t.Fatal(err)
	}
	if l := locateMount("1 1 8:2 / /a rw - ext4 /dev/sda2 rw", sys); l.Pool != 0 || !slices.Equal(l.Disks, []string{"sda"}) {
		t.Errorf("got %+v", l)
	}
}

func TestSubvolumesAndDatasetsSharePool(t *testing.T) {
	for _, c := range [][3]string{
		{"0:5 /a /a rw - btrfs x rw", "0:5 /b /b rw - btrfs x rw", "0:6 / /c rw - btrfs y rw"},
		{"0:5 / /a rw - zfs tank/a rw", "0:6 / /b rw - zfs tank/b rw", "0:7 / /c rw - zfs other/a rw"},
	} {
		pool := func(i int) uint64 { return locateMount("1 1 "+c[i], t.TempDir()).Pool }
		if pool(0) != pool(1) || pool(0) == pool(2) {
			t.Errorf("%q: pools %d, %d, %d", c, pool(0), pool(1), pool(2))
		}
	}
}

func TestOnlyPhysicalHardDisksAreRotational(t *testing.T) {
	for _, c := range []struct {
		name, flag, vendor, model string
		want                      bool
	}{
		{"sda", "1", "ATA     ", "ST16000NM001G-2K", true},
		{"sdb", "0", "ATA     ", "Samsung SSD 870", false},
		{"sdc", "1", "ATA     ", "QEMU HARDDISK", false},
		{"sdd", "1", "Msft    ", "Virtual Disk", false},
		{"vda", "1", "0x1af4", "", false},
	} {
		sys := t.TempDir()
		disk := sys + "/block/" + c.name
		if err := errors.Join(
			os.MkdirAll(disk+"/queue", 0o700), os.MkdirAll(disk+"/device", 0o700), os.MkdirAll(sys+"/dev/block", 0o700),
			os.WriteFile(disk+"/queue/rotational", []byte(c.flag+"\n"), 0o600),
			os.WriteFile(disk+"/device/vendor", []byte(c.vendor+"\n"), 0o600),
			os.WriteFile(disk+"/device/model", []byte(c.model+"\n"), 0o600),
			os.Symlink(disk, sys+"/dev/block/8:0"),
		); err != nil {
			t.Fatal(err)
		}
		if got := locateMount("1 1 8:0 / /a rw - xfs /dev/"+c.name+" rw", sys).Rotational; got != c.want {
			t.Errorf("%s: Rotational = %t, want %t", c.name, got, c.want)
		}
	}
}
