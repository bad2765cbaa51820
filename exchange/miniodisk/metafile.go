package miniodisk

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"

	"github.com/tinylib/msgp/msgp"
)

const (
	// metaReadSize covers an xl.meta with one inline shard, so that a small object needs one read.
	metaReadSize = 160 << 10
	// maxInlineHeader is enough for a version ID and a length, or for the start of the inline map.
	maxInlineHeader = 64
)

// metaFile is one drive's xl.meta of a key. A nil *metaFile means that the drive has no such file.
type metaFile struct {
	member  *member
	dir     string
	head    []byte // the start of the file, including all records
	whole   bool   // head is the whole file
	records []*record
	err     error // the file is unreadable, or its drive is missing
	inline  atomic.Pointer[map[string]int64]
}

func newMetaFile(m *member, dir string, head []byte, whole bool) *metaFile {
	f := &metaFile{member: m, dir: dir, head: head, whole: whole}
	if f.records, f.err = parseMeta(head); f.err != nil {
		f.err = fmt.Errorf("%w (on %s)", f.err, m.drive.Name())
	}
	return f
}

// readMetaFile reads the metadata of the key in dir.
func (m *member) readMetaFile(ctx context.Context, dir string) *metaFile {
	for _, name := range []string{metaName, legacyMetaName} {
		head, whole, err := readMeta(func(off int64, n int) ([]byte, error) { return m.readAt(ctx, dir+"/"+name, off, n) }, metaReadSize)
		if err == nil {
			return newMetaFile(m, dir, head, whole)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return &metaFile{err: err}
		}
	}
	return nil
}

// readAt reads from the file. The caller must not modify the result.
func (f *metaFile) readAt(ctx context.Context, off int64, n int) ([]byte, error) {
	if size, end := int64(len(f.head)), off+int64(n); f.whole || end <= size {
		return f.head[min(off, size):min(end, size)], nil
	}
	return f.member.readAt(ctx, f.dir+"/"+metaName, off, n)
}

// inlineOffsets returns the offset of each inline shard by version ID. The versions of a key share
// the result, and the shards stay on the drive, because they can add up to gigabytes. If the map is
// damaged, the shards after the damage are missing.
func (f *metaFile) inlineOffsets(ctx context.Context) (map[string]int64, error) {
	if offsets := f.inline.Load(); offsets != nil {
		return *offsets, nil
	}
	start, _ := metaLength(f.head)
	var (
		d       decoder
		end     = int64(start) // the offset of the end of d.rest
		eof     bool
		offsets = map[string]int64{}
	)
	fill := func() (err error) {
		if off := end - int64(len(d.rest)); len(d.rest) < maxInlineHeader && !eof {
			d.rest, err = f.readAt(ctx, off, metaReadSize)
			end, eof = off+int64(len(d.rest)), len(d.rest) < metaReadSize
		}
		return err
	}
	if err := fill(); err != nil {
		return nil, err
	}
	if version := d.int(); d.err == nil && version != 1 {
		return nil, fmt.Errorf("the inline data has the unknown version %d", version)
	}
	for range min(decode(&d, msgp.ReadMapHeaderBytes), maxVersions) {
		if err := fill(); err != nil {
			return nil, err
		}
		id, size := d.bytes(), int64(decode(&d, msgp.ReadBytesHeader))
		if d.err != nil || len(id) > maxInlineHeader {
			break
		}
		buffered := int64(len(d.rest))
		if size > 0 {
			offsets[string(id)] = end - buffered
		}
		d.rest, end = d.rest[min(size, buffered):], end+max(0, size-buffered)
	}
	f.inline.Store(&offsets)
	return offsets, nil
}

// readShard reads from this drive's shard of a part.
func (f *metaFile) readShard(ctx context.Context, r *record, part int, off int64, n int) ([]byte, error) {
	if len(r.partNumbers) == 1 {
		offsets, err := f.inlineOffsets(ctx)
		if err != nil {
			return nil, err
		}
		if start, ok := offsets[r.versionID()]; ok {
			return f.readAt(ctx, start+off, n)
		}
	}
	return f.member.readAt(ctx, r.partPath(f.dir, part), off, n)
}
