package index

import (
	"encoding/binary"
	"errors"
	"fmt"

	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/node/drive/log"
	"holdfast/node/drive/shard"
)

// Entry describes a shard and its location on the drive.
type Entry struct {
	node.Spec
	Blob     uint64  // blob file number, or 0 if the blocks are in the log record
	Location log.Pos // position of the current record
	Origin   log.Pos // position of the shard's first record
	Bytes    uint32  // size of the log record
}

// Kind is the type of an Op.
type Kind uint8

// Op kinds.
const (
	Put    Kind = iota // stores or replaces Op.Shard
	Copy               // moves Op.Shard during garbage collection
	Delete             // deletes the shards in Op.Deleted
)

// Op represents one record of the shard log.
type Op struct {
	Kind    Kind
	Pos     log.Pos
	Bytes   int64        // size of the log record
	Shard   shard.Header // set for Put and Copy
	Deleted []Deletion   // set for Delete
}

// Deletion records the deletion of a shard. It applies only if the shard's first record precedes
// the log position At.
type Deletion struct {
	Shard node.Shard
	At    log.Pos
}

// staleCopyDeletion returns the deletion that must follow a copy of a shard that was already
// deleted. It applies to no later version of the shard.
func staleCopyDeletion(e *Entry) Deletion {
	return Deletion{e.Shard, log.Pos{Segment: e.Origin.Segment, Offset: e.Origin.Offset + 1}}
}

// IsForStaleCopy reports whether d was passed to Config.OnStaleCopy. For all other deletions, At is
// the position of their first record, and records start at even offsets.
func (d Deletion) IsForStaleCopy() bool { return d.At.Offset%2 == 1 }

// entry returns the Entry that a Put or Copy creates.
func (o *Op) entry() *Entry {
	return &Entry{Spec: o.Shard.Spec, Blob: o.Shard.Blob, Location: o.Pos, Origin: o.Origin(), Bytes: uint32(o.Bytes)}
}

// Origin returns the position of the first record of the shard that a Put or Copy stores.
func (o *Op) Origin() log.Pos {
	if o.Kind == Copy {
		return o.Shard.Origin
	}
	return o.Pos
}

const (
	entryVersion = 1
	entryLen     = 64
	stateLen     = 32
	keyPrefix    = "s"
	entryPrefix  = "se"
	statsPrefix  = "sg"
	stateKey     = "sp"
	replayKey    = "sr"
	posLen       = 16
	entryKeyLen  = len(entryPrefix) + id.Size + 1
	statsKeyLen  = len(statsPrefix) + 8
)

// ErrFormat means that a key or value in Badger has a format that this release does not recognize.
var ErrFormat = errors.New("index: unknown format")

func entryKey(s node.Shard) []byte {
	k := make([]byte, 0, entryKeyLen)
	k = append(k, entryPrefix...)
	k = append(k, s.Data[:]...)
	return append(k, s.Index)
}

func decodeKey(k []byte) (node.Shard, bool) {
	if len(k) != entryKeyLen {
		return node.Shard{}, false
	}
	return node.Shard{Data: id.Data(k[2 : 2+id.Size]), Index: k[2+id.Size]}, true
}

func statsKey(segment uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(statsPrefix), segment)
}

func (e *Entry) encode() []byte {
	b := make([]byte, entryLen)
	b[0], b[1], b[2] = entryVersion, e.K, e.M
	binary.LittleEndian.PutUint32(b[4:], e.BlockLen)
	binary.LittleEndian.PutUint64(b[8:], e.Length)
	binary.LittleEndian.PutUint64(b[16:], e.Blob)
	putPos(b[24:], e.Location)
	putPos(b[40:], e.Origin)
	binary.LittleEndian.PutUint32(b[56:], e.Bytes)
	return b
}

func decodeEntry(s node.Shard, b []byte) (Entry, error) {
	if len(b) != entryLen || b[0] != entryVersion {
		return Entry{}, fmt.Errorf("%w: invalid entry for %s", ErrFormat, s)
	}
	return Entry{
		Spec: node.Spec{
			Shard: s, K: b[1], M: b[2],
			BlockLen: binary.LittleEndian.Uint32(b[4:]),
			Length:   binary.LittleEndian.Uint64(b[8:]),
		},
		Blob:     binary.LittleEndian.Uint64(b[16:]),
		Location: getPos(b[24:]),
		Origin:   getPos(b[40:]),
		Bytes:    binary.LittleEndian.Uint32(b[56:]),
	}, nil
}

func putPos(b []byte, p log.Pos) {
	binary.LittleEndian.PutUint64(b, p.Segment)
	binary.LittleEndian.PutUint64(b[8:], uint64(p.Offset))
}

func getPos(b []byte) log.Pos {
	return log.Pos{
		Segment: binary.LittleEndian.Uint64(b),
		Offset:  int64(binary.LittleEndian.Uint64(b[8:])),
	}
}

// state is the index's persistent global state.
type state struct {
	applied  log.Pos // position of the last record committed to Badger
	shards   int64
	nextBlob uint64 // higher than any blob number seen
}

func (s state) encode() []byte {
	b := make([]byte, stateLen)
	putPos(b, s.applied)
	binary.LittleEndian.PutUint64(b[16:], uint64(s.shards))
	binary.LittleEndian.PutUint64(b[24:], s.nextBlob)
	return b
}

// rebuildMark follows the state during a rebuild. It makes releases up to 0.4.0 reject the drive.
// They would resume the rebuild as an ordinary replay, and drop the shards that were copied.
const rebuildMark = 1

func decodeState(b []byte) (state, error) {
	if len(b) != stateLen && (len(b) != stateLen+1 || b[stateLen] != rebuildMark) {
		return state{}, fmt.Errorf("%w: invalid state length %d", ErrFormat, len(b))
	}
	return state{
		applied:  getPos(b),
		shards:   int64(binary.LittleEndian.Uint64(b[16:])),
		nextBlob: binary.LittleEndian.Uint64(b[24:]),
	}, nil
}

// SegmentStats holds the size in bytes of the live records in a log segment.
type SegmentStats struct {
	Shards    int64
	Deletions int64 // includes all deletion records, because whether one is live depends on other segments
}

const statsLen = 16

func (s SegmentStats) encode() []byte {
	b := make([]byte, 0, statsLen)
	b = binary.LittleEndian.AppendUint64(b, uint64(s.Shards))
	return binary.LittleEndian.AppendUint64(b, uint64(s.Deletions))
}

func decodeSegmentStats(b []byte) (SegmentStats, error) {
	if len(b) != statsLen {
		return SegmentStats{}, fmt.Errorf("%w: invalid segment stats length %d", ErrFormat, len(b))
	}
	return SegmentStats{
		Shards:    int64(binary.LittleEndian.Uint64(b)),
		Deletions: int64(binary.LittleEndian.Uint64(b[8:])),
	}, nil
}

func (s SegmentStats) add(delta SegmentStats) SegmentStats {
	return SegmentStats{s.Shards + delta.Shards, s.Deletions + delta.Deletions}
}
