package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"

	"holdfast/internal/id"
)

// The first byte of each key identifies its table. See doc.go for the full key layouts.
const (
	tableCurrent     = 'c' // bucket, key → Current
	tableVersion     = 'v' // bucket, key, inverted sequence → Manifest
	tableParts       = 'm' // bucket, key, inverted sequence, number → Manifest with parts only
	tableIndex       = 'i' // bucket, key, version ID → sequence of a noncurrent version
	tableNull        = 'n' // bucket, key → sequence of a noncurrent null version
	tableUpload      = 'u' // bucket, key, upload ID → Upload
	tablePart        = 'p' // upload ID, number → Part
	tableData        = 'd' // data ID → Placement
	tableGarbage     = 'g' // data ID → Garbage
	tableRepair      = 'r' // data ID → mark
	tableUsage       = 'U' // bucket → Usage
	tableWriter      = 'w' // bucket, writer → Usage
	tableClosed      = 'x' // bucket → mark
	tableKeyFence    = 'f' // bucket → lowest bucket revision that may admit an SSE-C envelope
	tableRelease     = 'z' // raft index, number → Release
	tableBacklog     = 'Z' // → number of Release records
	tableBucket      = 'B' // name → Bucket
	tableDrive       = 'D' // drive ID → Drive
	tableNode        = 'N' // node ID → Node
	tableSettings    = 'S' // → Settings
	tableLayout      = 'L' // → index of the last command that changed nodes, drives, settings or cluster
	tableCluster     = 'C' // → Cluster
	tableDocument    = 'T' // collection, 0, name → Document
	tableCollection  = 'W' // collection → index of the last command that changed it
	tableEvent       = 'o' // bucket, target, 0, position → Event
	tableOutbox      = 'O' // bucket, target → Outbox
	tableTarget      = 'y' // target → TargetState
	tableEventCount  = 'E' // → number of outboxes with events
	tableSchemeUsage = 'K' // k, m, size class → SchemeUsage
	tableCountCursor = 'k' // → last data ID that the SchemeUsage records cover, or a mark for all
	tableShapeIndex  = 'H' // → ShapeIndex
	sequenceLen      = 8
	bucketTableLen   = 1 + id.Size
)

// In an encoded S3 key, a zero byte is escaped as 00 FF and the terminator is 00 01. This preserves
// the sort order and ensures that no key is a prefix of another.
const (
	escapeByte = 0xff
	endByte    = 0x01
)

// markValue is the value of a mark. A mark is a record that acts as a flag: only its existence
// matters.
var markValue = []byte{1}

// numberedMark returns the value for a mark record that also stores the number n. If n is 0, it
// returns markValue, which is the value that older releases write.
func numberedMark(n uint64) []byte {
	if n == 0 {
		return markValue
	}
	return encodeSequence(n)
}

// loadMark returns the number that numberedMark stored in a record, or 0 if the record is missing
// or has no number.
func loadMark(r Reader, key []byte, recordName string) (uint64, error) {
	b, err := r.Get(key)
	if err != nil {
		return 0, fmt.Errorf("fsm: read %s: %w", recordName, err)
	}
	return parseMark(b, recordName)
}

func parseMark(b []byte, recordName string) (uint64, error) {
	switch {
	case b == nil || bytes.Equal(b, markValue):
		return 0, nil
	case len(b) != sequenceLen:
		return 0, corruptionError(recordName, nil)
	}
	return binary.BigEndian.Uint64(b), nil
}

func appendEscaped(dst []byte, key string) []byte {
	for {
		i := strings.IndexByte(key, 0)
		if i < 0 {
			return append(dst, key...)
		}
		dst = append(dst, key[:i+1]...)
		dst = append(dst, escapeByte)
		key = key[i+1:]
	}
}

// currentKey returns the store key of an object's Current record. Without its first byte, this key
// is also part of the object's keys in other tables.
func currentKey(bucket []byte, key string) []byte {
	b := make([]byte, 0, 1+len(bucket)+len(key)+2+strings.Count(key, "\x00"))
	b = append(append(b, tableCurrent), bucket...)
	return append(appendEscaped(b, key), 0, endByte)
}

// splitKey decodes the S3 key at the start of b, and returns that key and the remaining bytes. b
// must be the part of a store key that follows the bucket ID. The returned key aliases b, unless
// the key contains a zero byte.
func splitKey(b []byte) (key, rest []byte, ok bool) {
	i := bytes.IndexByte(b, 0)
	if i >= 0 && i+1 < len(b) && b[i+1] == endByte {
		return b[:i], b[i+2:], true
	}
	for {
		i := bytes.IndexByte(b, 0)
		if i < 0 || i+1 >= len(b) {
			return nil, nil, false
		}
		key = append(key, b[:i]...)
		switch b[i+1] {
		case endByte:
			return key, b[i+2:], true
		case escapeByte:
			key = append(key, 0)
		default:
			return nil, nil, false
		}
		b = b[i+2:]
	}
}

// tableKey concatenates a table byte and the given key components.
func tableKey(table byte, parts ...[]byte) []byte {
	n := 1
	for _, p := range parts {
		n += len(p)
	}
	b := append(make([]byte, 0, n), table)
	for _, p := range parts {
		b = append(b, p...)
	}
	return b
}

// versionKey returns the key of a manifest. The sequence is inverted so that the newest version
// sorts first.
func versionKey(objectKey []byte, sequence uint64) []byte {
	b := make([]byte, 0, 1+len(objectKey)+sequenceLen)
	b = append(append(b, tableVersion), objectKey...)
	return binary.BigEndian.AppendUint64(b, ^sequence)
}

// partsKey returns the key of a version's nth overflow record. Overflow records hold the parts that
// do not fit in the main record.
func partsKey(objectKey []byte, sequence uint64, n uint32) []byte {
	b := make([]byte, 0, 1+len(objectKey)+sequenceLen+4)
	b = append(append(b, tableParts), objectKey...)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, ^sequence), n)
}

func partKey(uploadID []byte, number uint32) []byte {
	b := make([]byte, 0, 1+len(uploadID)+4)
	b = append(append(b, tablePart), uploadID...)
	return binary.BigEndian.AppendUint32(b, number)
}

func releaseKey(index uint64, n uint32) []byte {
	b := append(make([]byte, 0, 13), tableRelease)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, index), n)
}

// prefixSuccessor returns the smallest key greater than all keys with prefix b, or nil if there is
// none. It modifies b.
func prefixSuccessor(b []byte) []byte {
	for i := len(b) - 1; i >= 0; i-- {
		if b[i] != 0xff {
			b[i]++
			return b[:i+1]
		}
	}
	return nil
}

func encodeSequence(sequence uint64) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, 0, sequenceLen), sequence)
}
