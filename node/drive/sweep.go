package drive

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/node/drive/blob"
	"holdfast/node/drive/index"
	"holdfast/node/drive/shard"
)

func (d *Drive) path(name string) string { return filepath.Join(d.cfg.Path, name) }

// sweepPageSize is the number of index entries read at a time.
const sweepPageSize = 4096

// defaultSweepWindow is the number of blob numbers that one pass over the index covers. It limits the
// memory of a sweep to 32 MiB.
const defaultSweepWindow = 1 << 28

var errUnreadableBlobs = errors.New("drive: some data files are unreadable")

// reconcileBlobs recovers or removes the blob files that are missing from the index. It considers
// only files numbered below limit, and runs after a crash or an index rebuild.
//
// An intact file is added to the index, unless the index has an intact copy of its shard. Such a
// file may have lost its log record. It may also have been about to be committed, in which case the
// cluster later removes it as an orphan. Files with bad sectors are kept, and reported at the end
// with errUnreadableBlobs. All other files are incomplete or obsolete, and are removed.
func (d *Drive) reconcileBlobs(ctx context.Context, limit uint64, pageDelay time.Duration) error {
	var skipped error
	var swept sweepCounts
	defer func() { d.logSweep(swept) }()
	for from := uint64(0); from < limit; {
		known := newBlobSet(from, min(limit-from, d.cfg.sweepWindow))
		if err := d.addIndexedBlobs(ctx, known, pageDelay); err != nil {
			return err
		}
		next := limit // the lowest file number after the window
		err := d.blobs.ForEachFile(func(n uint64) error {
			if n >= known.end {
				next = min(next, n)
			}
			if ctx.Err() != nil || !known.lacks(n) {
				return ctx.Err()
			}
			err := d.adoptOrRemoveBlob(ctx, n, &swept)
			if d.isBadSector(err) {
				skipped, err = errUnreadableBlobs, nil
			}
			return err
		})
		if err != nil {
			return err
		}
		from = next
	}
	return skipped
}

// blobSet is a set of blob numbers in the range [from, end).
type blobSet struct {
	from, end uint64
	bits      []byte
}

func newBlobSet(from, n uint64) blobSet { return blobSet{from, from + n, make([]byte, (n+7)/8)} }

// lacks reports whether n is in the range but not in the set.
func (s blobSet) lacks(n uint64) bool {
	return n >= s.from && n < s.end && s.bits[(n-s.from)/8]&(1<<((n-s.from)%8)) == 0
}

// add adds n to the set, unless it is outside the range.
func (s blobSet) add(n uint64) {
	if s.lacks(n) {
		s.bits[(n-s.from)/8] |= 1 << ((n - s.from) % 8)
	}
}

// sweepCounts holds the number of files that a sweep has recovered and removed.
type sweepCounts struct{ recovered, removed int }

func (d *Drive) logSweep(counts sweepCounts) {
	if counts.recovered > 0 {
		d.log.Info("recovered data files that were missing from the shard log", "files", counts.recovered)
	}
	if counts.removed > 0 {
		d.log.Info("removed the data files of unfinished uploads", "files", counts.removed)
	}
}

// addIndexedBlobs adds the numbers of all blobs that the index references to known. It sleeps for
// pageDelay after each page.
func (d *Drive) addIndexedBlobs(ctx context.Context, known blobSet, pageDelay time.Duration) error {
	for after := (node.Shard{}); ; {
		entries, err := d.index.List(ctx, after, sweepPageSize)
		if err != nil || len(entries) == 0 {
			return err
		}
		for _, e := range entries {
			known.add(e.Blob)
		}
		after = entries[len(entries)-1].Shard
		if err := sleep(ctx, pageDelay); err != nil {
			return err
		}
	}
}

// inspectBlob reports whether a blob file holds a complete shard. A file counts as damaged only if
// a second read from the disk confirms it. A failed read is returned as an error.
func (d *Drive) inspectBlob(number uint64) (spec node.Spec, intact bool, err error) {
	for range 2 {
		if err := d.blobs.DropCache(number); isTransientError(err) { // the read reports other errors
			return spec, false, err
		}
		if spec, err = d.blobs.ReadHeader(number); err == nil {
			err = d.blobs.Verify(number, spec, nil, nil)
		}
		if !errors.Is(err, shard.ErrCorrupt) && !errors.Is(err, blob.ErrNotFound) {
			return spec, err == nil, err
		}
	}
	return spec, false, nil
}

func (d *Drive) adoptOrRemoveBlob(ctx context.Context, number uint64, counts *sweepCounts) error {
	d.unread.adoptMu.Lock()
	defer d.unread.adoptMu.Unlock()
	spec, intact, err := d.inspectBlob(number)
	if err != nil {
		return fmt.Errorf("drive: inspect blob %d: %w", number, err)
	}
	if intact {
		e, superseded, err := d.index.Get(spec.Shard)
		if err != nil || e.Blob == number {
			return err
		}
		if e.Blob != 0 { // the indexed file may be an older one, which this file has replaced
			if _, superseded, err = d.inspectBlob(e.Blob); err != nil {
				return fmt.Errorf("drive: inspect blob %d: %w", e.Blob, err)
			}
		}
		if !superseded {
			if err := d.adoptBlob(ctx, number, spec); err != nil {
				return err
			}
			counts.recovered++
			return nil
		}
	}
	if err := d.blobs.Remove(number); err != nil {
		return err
	}
	counts.removed++
	return nil
}

// adoptBlob adds an intact blob file to the drive by writing its record to the shard log.
func (d *Drive) adoptBlob(ctx context.Context, number uint64, spec node.Spec) error {
	if err := d.blobs.Sync(number); err != nil { // after a crash, the file may exist only in the page cache
		return err
	}
	h := shard.Header{Spec: spec, Blob: number}
	payload := make([]byte, shard.HeaderLen)
	h.Encode(payload)
	err := d.append(ctx, kindShard, [][]byte{payload}, func(op *index.Op) {
		op.Kind, op.Shard = index.Put, h
	}, nil)
	if err != nil && kind.Of(err) == kind.Unknown {
		return fmt.Errorf("drive: recover blob %d: %w", number, err)
	}
	return err
}
