package history

import (
	"bytes"
	"encoding/binary"
	"slices"

	"holdfast/internal/id"
)

// The first byte of a record key identifies its table. See FORMATS.md, "Records of a group".
const (
	tableVersion  = 'v'
	tableParts    = 'm'
	tableUpload   = 'u'
	tablePart     = 'p'
	tableData     = 'd'
	tableGarbage  = 'g'
	tableUsage    = 'U'
	tableClosed   = 'x'
	tableKeyFence = 'f'
	tableBucket   = 'B'
	tableDrive    = 'D'
	tableNode     = 'N'
	tableCluster  = 'C'
	tableDocument = 'T'
)

// Records is the ordered key-value store of a replica.
type Records interface {
	// Get returns the value for key, or nil if the key does not exist.
	Get(key []byte) ([]byte, error)
	// Walk calls the visit callback in key order for each record whose key starts with prefix. The
	// callback must not retain the key or the value.
	Walk(prefix []byte, visit func(key, value []byte) error) error
}

// emptyRecords implements Records for a group that has no stored records, because its entire
// history is still in its log.
type emptyRecords struct{}

func (emptyRecords) Get([]byte) ([]byte, error)                       { return nil, nil }
func (emptyRecords) Walk([]byte, func(key, value []byte) error) error { return nil }

// encodeObjectKey returns the part of a record key that identifies an object. The result consists
// of the bucket ID, the object key, and the terminator 00 01. Each 00 byte in the object key is
// escaped as 00 FF.
func encodeObjectKey(bucket []byte, key string) string {
	b := slices.Concat(bucket, bytes.ReplaceAll([]byte(key), []byte{0}, []byte{0, 0xff}), []byte{0, 1})
	return string(b)
}

// splitObjectKey splits a record key into the encoded object key and the remainder. The caller must
// remove the leading table byte first.
func splitObjectKey(b []byte) (object, rest []byte, ok bool) {
	for i := id.Size; i+1 < len(b); i++ {
		if b[i] != 0 {
			continue
		}
		if b[i+1] == 1 {
			return b[:i+2], b[i+2:], true
		}
		i++
	}
	return nil, nil, false
}

// decodeObjectKey is the inverse of encodeObjectKey.
func decodeObjectKey(object string) (bucket id.Bucket, key string) {
	b := []byte(object)
	return id.Bucket(b[:id.Size]), string(bytes.ReplaceAll(b[id.Size:len(b)-2], []byte{0, 0xff}, []byte{0}))
}

func recordKey(table byte, parts ...[]byte) []byte {
	return append([]byte{table}, slices.Concat(parts...)...)
}

// decodeSequence decodes the sequence number at the end of a version key, where it is stored with
// its bits inverted.
func decodeSequence(b []byte) uint64 { return ^binary.BigEndian.Uint64(b) }
