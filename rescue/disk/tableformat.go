package disk

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/y"
)

// Holdfast's Badger tables are neither compressed nor encrypted, and have this layout. Fields marked
// "BE" are big-endian, and the others are little-endian.
//
//	table     blocks | index, a FlatBuffer | its length u32 BE | checksum
//	block     rows | offset u32 of each row | number of rows u32 BE | checksum
//	row       length shared with the block's first key u16 | length of the rest u16 | rest of the key
//	          | flags u8 | user flags u8 | expiry varint | value
//	key       user key | ^version u64 BE
//	checksum  a protobuf message with the CRC-32C in field 2 | its length u32 BE
const (
	checksumTag     = 2 << 3
	maxChecksumSize = 1 + binary.MaxVarintLen32
	versionSize     = 8
	deletedFlag     = 1
	splitValueFlag  = 1 // user flag of a value that is stored in pieces
	// maxTableBlockSize exceeds the size of a block with the largest value.
	maxTableBlockSize = 2 << 20
)

var (
	errDamagedBlock = errors.New("a block is damaged")
	errDamagedIndex = errors.New("the index of the table is damaged")
)

// cutCounted splits b at the start of its trailing items, which are followed by their number.
func cutCounted(b []byte, itemSize int64) (before, items []byte, ok bool) {
	end := int64(len(b)) - 4
	if end < 0 {
		return nil, nil, false
	}
	start := end - itemSize*int64(binary.BigEndian.Uint32(b[end:]))
	if start < 0 {
		return nil, nil, false
	}
	return b[:start], b[start:end], true
}

// cutChecksum removes the checksum from the end of b.
func cutChecksum(b []byte) (before []byte, checksum uint32, ok bool) {
	before, message, ok := cutCounted(b, 1)
	if len(message) == 0 { // protobuf omits a zero
		return before, 0, ok
	}
	if len(message) > maxChecksumSize || message[0] != checksumTag {
		return nil, 0, false
	}
	value, n := binary.Uvarint(message[1:])
	return before, uint32(value), n == len(message)-1
}

func crc32c(b []byte) uint32 { return crc32.Checksum(b, y.CastagnoliCrcTable) }

// decodeTableIndex decodes the index at the end of tail, and returns its size in bytes.
func decodeTableIndex(tail []byte, fileSize int64) (blocks []block, size int, err error) {
	defer func() {
		if recover() != nil { // FlatBuffers do not validate their offsets
			blocks, err = nil, errDamagedIndex
		}
	}()
	tailSize := len(tail)
	tail, checksum, ok := cutChecksum(tail)
	before, encoded, _ := cutCounted(tail, 1)
	if !ok || len(encoded) == 0 || crc32c(encoded) != checksum {
		return nil, 0, errDamagedIndex
	}
	index := fb.GetRootAsTableIndex(encoded, 0)
	var entry fb.BlockOffset
	for i := range index.OffsetsLength() {
		if !index.Offsets(&entry, i) || int64(entry.Offset())+int64(entry.Len()) > fileSize {
			return nil, 0, errDamagedIndex
		}
		blocks = append(blocks, block{firstKey: y.ParseKey(entry.KeyBytes()), offset: int64(entry.Offset()), length: int(entry.Len())})
	}
	return blocks, tailSize - len(before), nil
}

// splitTableBlock parses the end of a block. It does not verify the checksum, which covers content.
func splitTableBlock(b []byte) (content, offsets []byte, checksum uint32, ok bool) {
	content, checksum, ok = cutChecksum(b)
	_, offsets, _ = cutCounted(content, 4)
	return content, offsets, checksum, ok && len(offsets) > 0 && binary.LittleEndian.Uint32(offsets) == 0
}

// decodeTableBlock verifies a block and returns its rows, of which there is at least one.
func decodeTableBlock(b []byte) ([]row, error) {
	content, offsets, checksum, ok := splitTableBlock(b)
	if !ok || crc32c(content) != checksum {
		return nil, errDamagedBlock
	}
	body := decoder{b: content[:len(content)-4-len(offsets)]}
	rows := make([]row, len(offsets)/4)
	var firstKey []byte
	for i := range rows {
		end := len(body.b)
		if i+1 < len(rows) {
			end = int(binary.LittleEndian.Uint32(offsets[4*(i+1):]))
		}
		shared := int(body.u16())
		rest, flags, userFlags := body.next(int(body.u16())), body.u8(), body.u8()
		value := body.next(end - body.offset)
		_, expirySize := binary.Uvarint(value)
		if body.truncated || expirySize <= 0 || shared > len(firstKey) || shared+len(rest) <= versionSize {
			return nil, errDamagedBlock
		}
		key := slices.Concat(firstKey[:shared], rest)
		if i == 0 {
			firstKey = key
		}
		rows[i] = row{
			key: y.ParseKey(key), version: y.ParseTs(key), value: value[expirySize:],
			deleted: flags&deletedFlag != 0, split: userFlags == splitValueFlag,
		}
	}
	return rows, nil
}

// findTableBlocks locates the intact blocks of a table without its index. It collects the positions
// that look like the end of a block, and pairs them by verifying the checksums.
func findTableBlocks(table []byte) (blocks []block) {
	bounds := []int{0}
	for end := 1; end <= len(table); end++ {
		if size := table[end-1]; size > 0 && size <= maxChecksumSize {
			if _, _, _, ok := splitTableBlock(table[:end]); ok {
				bounds = append(bounds, end)
			}
		}
	}
	next := 0 // bounds inside an intact block are part of its values
	for i, start := range bounds {
		for _, end := range bounds[i+1:] {
			if start < next || end-start > maxTableBlockSize {
				break
			}
			if _, err := decodeTableBlock(table[start:end]); err == nil {
				blocks, next = append(blocks, block{offset: int64(start), length: end - start}), end
			}
		}
	}
	return blocks
}
