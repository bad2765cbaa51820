package vfs

// A Pacer is called before each read of a long sequential scan, and may block to yield the disk to
// other work. It returns the number of bytes that may be prefetched beyond that read.
type Pacer func() (ahead int64)

// Lookahead controls how much of a file is loaded during a sequential scan. It replaces the
// kernel's read-ahead, which starts slowly in each file, and then occupies the disk for several
// megabytes at a time even if other requests are waiting.
type Lookahead struct {
	File File
	End  int64 // offset at which the scan ends
	Pace Pacer // if nil, the kernel's read-ahead applies

	loaded int64 // offset up to which loading has been requested
}

// Prepare calls the Pacer and starts the read-ahead for a read of n bytes at off. It must be called
// before each read.
func (l *Lookahead) Prepare(off, n int64) {
	if l.Pace == nil {
		return
	}
	from, to := max(off, l.loaded), min(l.End, off+n+l.Pace())
	if from < to {
		l.File.ReadAhead(from, to-from)
		l.loaded = to
	}
}
