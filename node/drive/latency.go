package drive

import "holdfast/internal/latency"

// Path returns the drive's directory. Unlike Status, it never accesses the disk.
func (d *Drive) Path() string { return d.cfg.Path }

// Latency returns the durations of the system calls for shards and logs since the drive was opened.
// It does not cover Badger, which accesses its files through mmap.
func (d *Drive) Latency() latency.Disk { return d.disk.Latency() }
