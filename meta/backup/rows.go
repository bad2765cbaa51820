package backup

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"

	"holdfast/internal/fields"
)

// maxSkippedChunks limits the seeks of one call of ReadRows, so that it takes only seconds on a
// hard disk.
const maxSkippedChunks = 256

// ReadRows reads the chunk at offset, which is 0 for the first chunk, and calls visit for each row
// whose key has one of the sorted prefixes. It returns the offset at which to continue, or 0 if no
// later row can match. It must be the only read of r.
func (r *Reader) ReadRows(offset int64, prefixes [][]byte, visit func(key, value []byte) error) (next int64, err error) {
	last, err := r.decoder.readRows(max(offset, r.decoder.offset), func(key, value []byte) error {
		if !slices.ContainsFunc(prefixes, func(p []byte) bool { return bytes.HasPrefix(key, p) }) {
			return nil
		}
		return visit(key, value)
	})
	if err != nil {
		return 0, fmt.Errorf("backup: read %s: %w", r.Path, err)
	}
	for _, p := range prefixes {
		if bytes.HasPrefix(last, p) {
			return r.decoder.offset, nil
		}
		if len(last) > 0 && bytes.Compare(last, p) < 0 {
			return r.decoder.skipToward(p), nil
		}
	}
	return 0, nil
}

// readRows calls visit for each row of the chunk at offset, and returns the key of the last row. The
// key is empty at the end of the snapshot.
func (d *decoder) readRows(offset int64, visit func(key, value []byte) error) (last []byte, err error) {
	d.offset = offset
	chunk, err := d.readFrame(d.headerSum + uint64(offset))
	for rows := (fields.Reader{Buf: chunk}); err == nil && rows.Off < len(chunk); {
		keyLen, valueLen := int(rows.Uint32()), int(rows.Uint32())
		key, value := rows.Bytes(keyLen), rows.Bytes(valueLen)
		if rows.Bad {
			return nil, fmt.Errorf("%w: invalid row in the chunk at offset %d", ErrCorrupt, offset)
		}
		last, err = key, visit(key, value)
	}
	return last, err
}

// skipToward returns the offset of a chunk that only rows below key precede. It skips chunks only up
// to a chunk that it has verified, and leaves errors to the next read.
func (d *decoder) skipToward(key []byte) int64 {
	offsets := []int64{d.offset}
	for range maxSkippedChunks {
		header, err := d.read(frameHeaderSize)
		if err != nil {
			break
		}
		d.offset += int64(binary.LittleEndian.Uint32(header))
		offsets = append(offsets, d.offset)
	}
	return offsets[sort.Search(len(offsets)-1, func(i int) bool {
		last, err := d.readRows(offsets[i], func(_, _ []byte) error { return nil })
		return err != nil || len(last) == 0 || bytes.Compare(last, key) >= 0
	})]
}
