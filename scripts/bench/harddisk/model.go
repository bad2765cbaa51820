// Package harddisk simulates 7,200 rpm hard disks for benchmarks.
//
// Each disk is an image file that is served through FUSE and attached to a loop device, so that a
// real file system and the kernel's page cache run on top of it. The model has one head and a write
// cache. It counts seeks, flushes, bytes and busy time, which do not depend on the speed of the
// machine. Unlike a real disk, it does not reorder queued reads.
package harddisk

import (
	"cmp"
	"slices"
	"time"
)

const (
	bytesPerSecond = 200e6
	readSeek       = 8 * time.Millisecond
	// writeSeek is shorter than readSeek because the write cache sorts its contents.
	writeSeek  = 5 * time.Millisecond
	cacheBytes = 32 << 20
	// nearBytes is the distance that the head can cover without a seek, about one track.
	nearBytes = 1 << 20
)

// Counts holds I/O statistics for one or more disks.
type Counts struct {
	Seeks, Flushes int64
	Read, Written  int64 // bytes
	Busy           time.Duration
}

// Sub returns the difference between c and an earlier snapshot.
func (c Counts) Sub(earlier Counts) Counts {
	return Counts{c.Seeks - earlier.Seeks, c.Flushes - earlier.Flushes, c.Read - earlier.Read, c.Written - earlier.Written, c.Busy - earlier.Busy}
}

func (c Counts) add(other Counts) Counts {
	return Counts{c.Seeks + other.Seeks, c.Flushes + other.Flushes, c.Read + other.Read, c.Written + other.Written, c.Busy + other.Busy}
}

// extent is the byte range [from, to) of a disk.
type extent struct{ from, to int64 }

// model computes how long each operation occupies a disk. It is not safe for concurrent use.
type model struct {
	counts     Counts
	head       int64
	dirty      []extent // contents of the write cache
	dirtyBytes int64
}

func transferTime(bytes int64) time.Duration {
	return time.Duration(float64(bytes) / bytesPerSecond * float64(time.Second))
}

// read returns the cost of reading n bytes at offset off.
func (m *model) read(off, n int64) time.Duration {
	cost := transferTime(n)
	if gap := off - m.head; gap > nearBytes || gap < -nearBytes {
		cost += readSeek
		m.counts.Seeks++
	}
	m.head = off + n
	m.counts.Read += n
	m.counts.Busy += cost
	return cost
}

// write returns the cost of writing n bytes at offset off, which is zero unless the write fills the
// cache.
func (m *model) write(off, n int64) time.Duration {
	m.dirty = append(m.dirty, extent{off, off + n})
	m.dirtyBytes += n
	m.counts.Written += n
	if m.dirtyBytes < cacheBytes {
		return 0
	}
	return m.emptyCache()
}

// flush returns the cost of a flush command.
func (m *model) flush() time.Duration {
	m.counts.Flushes++
	return m.emptyCache()
}

// emptyCache returns the cost of writing the cached extents in ascending order. The first extent
// always costs a seek, because the disk must at least wait for the platter to rotate.
func (m *model) emptyCache() time.Duration {
	cost := transferTime(m.dirtyBytes)
	slices.SortFunc(m.dirty, func(a, b extent) int { return cmp.Compare(a.from, b.from) })
	for i, e := range m.dirty {
		if i == 0 || e.from-m.head > nearBytes {
			cost += writeSeek
			m.counts.Seeks++
		}
		m.head = e.to
	}
	m.dirty, m.dirtyBytes = m.dirty[:0], 0
	m.counts.Busy += cost
	return cost
}
