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
	if l := locateMount("1 1 8:2 / /a rw - ext4 /dev/sda2 rw", sys, nil); l.Pool != 0 || !slices.Equal(l.Disks, []string{"sda"}) {
		t.Errorf("got %+v", l)
	}
}

func TestSubvolumesAndDatasetsSharePool(t *testing.T) {
	for _, c := range [][3]string{
		{"0:5 /a /a rw - btrfs x rw", "0:5 /b /b rw - btrfs x rw", "0:6 / /c rw - btrfs y rw"},
		{"0:5 / /a rw - zfs tank/a rw", "0:6 / /b rw - zfs tank/b rw", "0:7 / /c rw - zfs other/a rw"},
	} {
		pool := func(i int) uint64 { return locateMount("1 1 "+c[i], t.TempDir(), func() string { return "" }).Pool }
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
		if got := locateMount("1 1 8:0 / /a rw - xfs /dev/"+c.name+" rw", sys, nil).Rotational; got != c.want {
			t.Errorf("%s: Rotational = %t, want %t", c.name, got, c.want)
		}
	}
}

func TestBtrfsDisksAreFoundWithoutDeviceFiles(t *testing.T) {
	sys := t.TempDir()
	devices := sys + "/fs/btrfs/1234/devices"
	if err := errors.Join(
		os.MkdirAll(devices, 0o700), os.MkdirAll(sys+"/block/sda/sda1/partition", 0o700),
		os.MkdirAll(sys+"/block/sdb/queue", 0o700), os.WriteFile(sys+"/block/sdb/queue/rotational", []byte("1\n"), 0o600),
		os.MkdirAll(sys+"/block/dm-0/slaves", 0o700), os.Symlink(sys+"/block/sdb", sys+"/block/dm-0/slaves/sdb"),
		os.Symlink(sys+"/block/sda/sda1", devices+"/sda1"), os.Symlink(sys+"/block/dm-0", devices+"/dm-0"),
	); err != nil {
		t.Fatal(err)
	}
	l := locateMount("1 1 0:5 / /a rw - btrfs /dev/mapper/hidden rw", sys, func() string { return "1234" })
	if !l.Rotational || !slices.Equal(l.Disks, []string{"sda", "sdb"}) {
		t.Errorf("got %+v", l)
	}
}
