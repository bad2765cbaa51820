package sysinfo

import (
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// DiskLocation describes the storage that holds a directory. A field is zero if its value is
// unknown.
type DiskLocation struct {
	// Pool identifies the Btrfs file system or ZFS pool. Subvolumes and datasets in the same pool
	// have different device numbers, but share their free space.
	Pool uint64
	// Disks lists the names of the underlying disks (not partitions), such as sda. For a pool whose
	// disks are unknown, it holds the name of the pool instead.
	Disks []string
	// Rotational is true if at least one of the underlying disks is a hard disk. It is false for
	// virtual disks and ZFS pools, whose media are unknown.
	Rotational bool
}

// LocateDisk returns the location of an existing directory.
func LocateDisk(dir string) DiskLocation {
	f, err := os.Open(dir)
	if err != nil {
		return DiskLocation{}
	}
	defer f.Close()
	// Errors are ignored. If these files are missing, as on systems other than Linux, no matching
	// mount is found.
	info, _ := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", f.Fd()))
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	_, rest, _ := strings.Cut(string(info), "mnt_id:")
	mountID, _, _ := strings.Cut(rest, "\n")
	for line := range strings.Lines(string(mounts)) {
		if strings.HasPrefix(line, strings.TrimSpace(mountID)+" ") {
			return locateMount(line, "/sys", func() string { return btrfsUUID(f) })
		}
	}
	return DiskLocation{}
}

// locateMount returns the location of the mount that a line of mountinfo describes. sysfsDir is the
// mount point of sysfs. uuid is called only for Btrfs, and returns the UUID of the file system.
func locateMount(line, sysfsDir string, uuid func() string) (loc DiskLocation) {
	before, after, _ := strings.Cut(line, " - ")
	mount, system := strings.Fields(before), strings.Fields(after)
	if len(mount) < 3 || len(system) < 2 {
		return loc
	}
	var pool string
	switch system[0] {
	case "btrfs":
		pool = "btrfs " + mount[2]
		// The mount's source is only one of the devices, and does not exist in a container or under
		// systemd's PrivateDevices.
		loc.Disks = disksOfDevices(filepath.Join(sysfsDir, "fs/btrfs", uuid(), "devices"))
	case "zfs":
		name, _, _ := strings.Cut(system[1], "/")
		pool = "zfs " + name
	default:
		loc.Disks = wholeDisks(filepath.Join(sysfsDir, "dev/block", mount[2]))
	}
	loc.Rotational = slices.ContainsFunc(loc.Disks, func(name string) bool { return isRotational(sysfsDir, name) })
	if pool == "" {
		return loc
	}
	if len(loc.Disks) == 0 {
		loc.Disks = []string{pool}
	}
	h := fnv.New64a()
	h.Write([]byte(pool))
	loc.Pool = h.Sum64()
	return loc
}

// wholeDisks returns the names of the physical disks that hold the block device with the given
// sysfs path. It resolves partitions, LVM volumes, encrypted devices and RAID arrays to their
// disks.
func wholeDisks(device string) (names []string) {
	device, err := filepath.EvalSymlinks(device)
	if err != nil {
		return nil
	}
	if _, err := os.Stat(filepath.Join(device, "partition")); err == nil {
		device = filepath.Dir(device)
	}
	if names = disksOfDevices(filepath.Join(device, "slaves")); len(names) == 0 {
		return []string{filepath.Base(device)}
	}
	return names
}

// disksOfDevices returns the physical disks of all block devices that a sysfs directory links to.
func disksOfDevices(dir string) (names []string) {
	devices, _ := os.ReadDir(dir) // A physical disk has no underlying devices.
	for _, e := range devices {
		names = append(names, wholeDisks(filepath.Join(dir, e.Name()))...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isRotational reports whether the named disk is a hard disk. The kernel marks a disk as rotational
// unless the device reports otherwise. Virtual disks rarely do so, and isRotational therefore
// returns false for them regardless of the kernel's flag.
func isRotational(sysfsDir, name string) bool {
	read := func(attribute string) string {
		b, _ := os.ReadFile(filepath.Join(sysfsDir, "block", name, attribute)) // Not every disk has a vendor.
		return strings.TrimSpace(string(b))
	}
	for _, prefix := range []string{"vd", "xvd", "rbd", "nbd"} { // virtio, Xen, Ceph, network block device
		if strings.HasPrefix(name, prefix) {
			return false
		}
	}
	// An emulated SATA disk reports the vendor "ATA" and has the hypervisor's name in its model.
	product := read("device/vendor") + " " + read("device/model")
	for _, hypervisor := range []string{"QEMU", "VMware", "VBOX", "Msft", "Google", "Virtual"} {
		if strings.Contains(product, hypervisor) {
			return false
		}
	}
	return read("queue/rotational") == "1"
}
