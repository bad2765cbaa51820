package log

import (
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"

	"holdfast/internal/buffer"
)

const (
	// headerLen is the length of a record's header in bytes.
	headerLen = 40
	// recordAlign is the alignment of records in bytes. A search for a header can therefore skip
	// unaligned offsets.
	recordAlign = 8
	// magic is the first field of every header: "HFL1" in little-endian order.
	magic = 0x314c4648
	// MaxPayload is the maximum payload size in bytes. It also limits how much memory a reader
	// allocates for a record with a corrupt length.
	MaxPayload = 8 << 20
)

// Values of a header's form field. The form distinguishes the caller's records from the log's
// internal records.
const (
	formData = 0 // a record appended by the caller
	formHead = 1 // the first record of a segment
	formEnd  = 2 // the last record of a sealed segment
	formMark = 3 // proves that all earlier records were synced; overwritten by the next record
)

// header is the fixed-size part of a record. The package comment describes its layout.
type header struct {
	kind       uint8
	form       uint8
	length     uint32 // payload length
	synced     uint32 // offset up to which the segment was durable before this batch was written
	payloadSum uint64 // checksum of the payload
	prevSum    uint64 // header checksum of the previous record
	sum        uint64 // checksum of the header, its position and the log's identity
}

// size returns the size of the entire record on disk.
func (h header) size() int64 { return RecordSize(int(h.length)) }

// RecordSize returns the size on disk of a record with the given payload length.
func RecordSize(payloadLen int) int64 {
	return int64(headerLen+payloadLen+recordAlign-1) / recordAlign * recordAlign
}

// encode writes the header to b[:headerLen] and sets h.sum.
func (h *header) encode(b []byte, seed uint64, p Pos) {
	binary.LittleEndian.PutUint32(b[0:], magic)
	b[4], b[5], b[6], b[7] = h.kind, h.form, 0, 0
	binary.LittleEndian.PutUint32(b[8:], h.length)
	binary.LittleEndian.PutUint32(b[12:], h.synced)
	binary.LittleEndian.PutUint64(b[16:], h.payloadSum)
	binary.LittleEndian.PutUint64(b[24:], h.prevSum)
	h.sum = headerChecksum(b, seed, p)
	binary.LittleEndian.PutUint64(b[32:], h.sum)
}

// decodeHeader decodes the header at p. It fails unless the header was written at that exact
// position in this log.
func decodeHeader(b []byte, seed uint64, p Pos) (header, error) {
	var h header
	if len(b) < headerLen {
		return h, fmt.Errorf("%w: truncated header at %s", ErrCorrupt, p)
	}
	h.sum = binary.LittleEndian.Uint64(b[32:])
	if binary.LittleEndian.Uint32(b) != magic || h.sum != headerChecksum(b, seed, p) {
		return h, fmt.Errorf("%w: bad header magic or checksum at %s", ErrCorrupt, p)
	}
	h.kind, h.form = b[4], b[5]
	h.length = binary.LittleEndian.Uint32(b[8:])
	h.synced = binary.LittleEndian.Uint32(b[12:])
	h.payloadSum = binary.LittleEndian.Uint64(b[16:])
	h.prevSum = binary.LittleEndian.Uint64(b[24:])
	if h.form > formMark || h.length > MaxPayload || b[6]|b[7] != 0 {
		return h, fmt.Errorf("%w: invalid header fields at %s", ErrCorrupt, p)
	}
	return h, nil
}

// headerChecksum returns the checksum of a header and its position. A record that was copied to
// another position or left by another log therefore fails verification.
func headerChecksum(b []byte, seed uint64, p Pos) uint64 {
	var in [32 + 16]byte
	copy(in[:32], b[:32])
	binary.LittleEndian.PutUint64(in[32:], p.Segment)
	binary.LittleEndian.PutUint64(in[40:], uint64(p.Offset))
	return xxh3.HashSeed(in[:], seed)
}

// payloadChecksum returns the checksum of the concatenation of parts.
func payloadChecksum(parts [][]byte) uint64 {
	for _, p := range parts {
		buffer.RaceRead(p)
	}
	switch len(parts) {
	case 0:
		return xxh3.Hash(nil)
	case 1:
		return xxh3.Hash(parts[0])
	}
	var h xxh3.Hasher
	for _, p := range parts {
		_, _ = h.Write(p) // never fails
	}
	return h.Sum64()
}

// headInfo is the payload of a segment's first record.
type headInfo struct {
	version  uint32 // format version
	previous Pos    // end of the previous segment; zero for the first segment
}

const (
	// Version is the format version that this package writes and reads.
	Version     = 1
	headInfoLen = 24
)

func (i headInfo) encode() []byte {
	b := make([]byte, headInfoLen)
	binary.LittleEndian.PutUint32(b, i.version)
	binary.LittleEndian.PutUint64(b[8:], i.previous.Segment)
	binary.LittleEndian.PutUint64(b[16:], uint64(i.previous.Offset))
	return b
}

func decodeHeadInfo(b []byte) (headInfo, error) {
	if len(b) != headInfoLen {
		return headInfo{}, fmt.Errorf("%w: invalid segment head record size: %d bytes", ErrCorrupt, len(b))
	}
	i := headInfo{
		version: binary.LittleEndian.Uint32(b),
		previous: Pos{
			Segment: binary.LittleEndian.Uint64(b[8:]),
			Offset:  int64(binary.LittleEndian.Uint64(b[16:])),
		},
	}
	if i.version != Version {
		return i, fmt.Errorf("log: segment has format version %d, but only version %d is supported", i.version, Version)
	}
	return i, nil
}
