package drive

import (
	"encoding/binary"
	"fmt"

	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
	"holdfast/node/drive/shard"
)

// Record kinds in the shard log. The package comment describes their layouts.
const (
	kindShard  uint8 = 1
	kindDelete uint8 = 2
)

// deletionLen is the encoded size of one deletion in bytes.
const deletionLen = 40

// encodeDeletions returns the payload of a deletion record. The At field is zero for a new
// deletion, and is set for a deletion copied by garbage collection.
func encodeDeletions(deletions []index.Deletion) []byte {
	b := make([]byte, len(deletions)*deletionLen)
	for i, d := range deletions {
		e := b[i*deletionLen:]
		copy(e, d.Shard.Data[:])
		e[16] = d.Shard.Index
		binary.LittleEndian.PutUint64(e[24:], d.At.Segment)
		binary.LittleEndian.PutUint64(e[32:], uint64(d.At.Offset))
	}
	return b
}

// decodeRecord converts the log record at pos to an index operation.
func decodeRecord(pos log.Pos, recordKind uint8, payload []byte) (index.Op, error) {
	op := index.Op{Pos: pos, Bytes: log.RecordSize(len(payload))}
	switch recordKind {
	case kindShard:
		h, err := shard.DecodeHeader(payload)
		if err != nil {
			return op, err
		}
		if h.Blob == 0 && len(payload) != logPayloadSize(h.Spec) || h.Blob != 0 && len(payload) != shard.HeaderLen {
			return op, fmt.Errorf("%w: invalid record size %d for %s", shard.ErrCorrupt, len(payload), h.Shard)
		}
		op.Shard = h
		if !h.Origin.IsZero() {
			op.Kind = index.Copy
		}
		return op, nil
	case kindDelete:
		if len(payload)%deletionLen != 0 {
			return op, fmt.Errorf("%w: invalid deletion record size %d", shard.ErrCorrupt, len(payload))
		}
		op.Kind = index.Delete
		op.Deleted = decodeDeletions(pos, payload)
		return op, nil
	}
	return op, fmt.Errorf("drive: record of unknown kind %d at %s: %w", recordKind, pos, ErrFormat)
}

func decodeDeletions(pos log.Pos, payload []byte) []index.Deletion {
	list := make([]index.Deletion, 0, len(payload)/deletionLen)
	for ; len(payload) > 0; payload = payload[deletionLen:] {
		d := index.Deletion{
			Shard: node.Shard{Data: id.Data(payload[:16]), Index: payload[16]},
			At: log.Pos{
				Segment: binary.LittleEndian.Uint64(payload[24:]),
				Offset:  int64(binary.LittleEndian.Uint64(payload[32:])),
			},
		}
		if d.At.IsZero() {
			d.At = pos
		}
		list = append(list, d)
	}
	return list
}

// logPayloadSize returns the size of the record payload needed to store a shard in the log.
func logPayloadSize(s node.Spec) int {
	return shard.HeaderLen + int(s.Length) + s.Blocks()*shard.TrailerLen
}

// blockOffset returns the offset of block n within a shard's record payload.
func blockOffset(s node.Spec, n int) int {
	return shard.HeaderLen + n*(int(s.BlockLen)+shard.TrailerLen)
}
