package raftlog

import (
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/fields"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
)

// KindSections is the only record kind in a raft log. See doc.go for the format.
const KindSections uint8 = 1

// Flags for the optional parts of a section, in the order in which the parts are written.
const (
	HasBase    uint8 = 1 << 0 // the replica's log restarts after (index, term), and older entries are discarded
	HasConfig  uint8 = 1 << 1 // the group's configuration at the base
	HasHard    uint8 = 1 << 2 // hard state
	hasEntries uint8 = 1 << 3
	isDead     uint8 = 1 << 4 // tombstone: this raft ID and all lower ones must not run on this drive again
	isLost     uint8 = 1 << 5 // with isDead: the replica lost its log or state, as opposed to being removed
	knownParts       = HasBase | HasConfig | HasHard | hasEntries | isDead | isLost
)

const (
	SectionHeaderLen = 1 + 4 + 8
	EntryHeaderLen   = 1 + 8 + 8 + 4
	// inlineDataThreshold is the size in bytes below which entry data is copied into the header
	// buffer. Copying keeps a record with many small entries from being split over many slices.
	inlineDataThreshold = 512
	// MaxRecordBytes is the size at which a new record is started. A record can exceed this size by
	// one entry and still stay below the log's limit of 8 MiB. Keeping records small also limits
	// the cost of reading one old entry.
	MaxRecordBytes = 2 << 20
	// MaxCommand is the maximum size of a command in bytes. It ensures that any entry fits in a
	// record.
	MaxCommand = 4 << 20
)

// HardState is Raft's HardState without pointer fields.
type HardState struct{ Term, Vote, Commit uint64 }

// Section is the part of a record that belongs to one replica. A decoded section references the
// payload's memory.
type Section struct {
	Flags   uint8
	Group   uint32
	RaftID  uint64
	Base    history.EntryID
	Config  []byte
	Hard    HardState
	entries []recordEntry
}

// recordEntry is an entry within a record.
type recordEntry struct {
	typ    pb.EntryType
	id     history.EntryID
	offset uint32 // offset of data within the payload
	data   []byte
}

// RecordWriter builds a record without copying large entry data.
type RecordWriter struct {
	parts     [][]byte
	headers   []byte // bytes not yet added to parts
	headerBuf []byte // reusable backing array for headers
	Size      int    // total size of parts and headers
}

// headerBufSize is the size in bytes of the reusable buffer for headers and small entries.
const headerBufSize = 8 << 10

// Reset starts a new record.
func (w *RecordWriter) Reset() {
	if w.headerBuf == nil {
		w.headerBuf = make([]byte, 0, headerBufSize)
	}
	clear(w.parts)
	w.parts, w.headers, w.Size = w.parts[:0], w.headerBuf, 0
}

// flushHeaders adds the pending header bytes to w.parts as a new slice. That slice stays valid even
// if a later append reallocates w.headers, because it references the original array.
func (w *RecordWriter) flushHeaders() {
	if len(w.headers) > 0 {
		w.parts = append(w.parts, w.headers)
		w.headers = w.headers[len(w.headers):]
	}
}

// BeginSection writes a section, except for its entries. The caller must then call WriteEntry
// numEntries times.
func (w *RecordWriter) BeginSection(s *Section, numEntries int) {
	flags := s.Flags &^ hasEntries
	if numEntries > 0 {
		flags |= hasEntries
	}
	before := len(w.headers)
	h := append(w.headers, flags)
	h = binary.LittleEndian.AppendUint32(h, s.Group)
	h = binary.LittleEndian.AppendUint64(h, s.RaftID)
	if flags&HasBase != 0 {
		h = binary.LittleEndian.AppendUint64(h, s.Base.Index)
		h = binary.LittleEndian.AppendUint64(h, s.Base.Term)
	}
	if flags&HasConfig != 0 {
		h = binary.LittleEndian.AppendUint32(h, uint32(len(s.Config)))
		h = append(h, s.Config...)
	}
	if flags&HasHard != 0 {
		h = binary.LittleEndian.AppendUint64(h, s.Hard.Term)
		h = binary.LittleEndian.AppendUint64(h, s.Hard.Vote)
		h = binary.LittleEndian.AppendUint64(h, s.Hard.Commit)
	}
	if numEntries > 0 {
		h = binary.LittleEndian.AppendUint32(h, uint32(numEntries))
	}
	w.headers = h
	w.Size += len(h) - before
}

// WriteEntry writes one entry and returns the offset of its data within the payload.
func (w *RecordWriter) WriteEntry(e *pb.Entry) uint32 {
	data := e.GetData()
	h := append(w.headers, uint8(e.GetType()))
	h = binary.LittleEndian.AppendUint64(h, e.GetTerm())
	h = binary.LittleEndian.AppendUint64(h, e.GetIndex())
	h = binary.LittleEndian.AppendUint32(h, uint32(len(data)))
	w.headers = h
	offset := w.Size + EntryHeaderLen
	if len(data) < inlineDataThreshold {
		w.headers = append(w.headers, data...)
	} else {
		w.flushHeaders()
		w.parts = append(w.parts, data)
	}
	w.Size = offset + len(data)
	return uint32(offset)
}

// Finish returns the payload, which is valid until the next reset.
func (w *RecordWriter) Finish() [][]byte {
	w.flushHeaders()
	return w.parts
}

// decodeRecord calls visit for each section of a record.
func decodeRecord(payload []byte, visit func(*Section) error) error {
	d := fields.Reader{Buf: payload}
	var s Section
	for d.Off < len(payload) {
		entries := s.entries[:0]
		s = Section{Flags: d.Uint8(), Group: d.Uint32(), RaftID: d.Uint64(), entries: entries}
		if s.Flags&^knownParts != 0 {
			return fmt.Errorf("%w: unknown flags in %#x", raftgroup.ErrMalformedRecord, s.Flags)
		}
		if s.Flags&HasBase != 0 {
			s.Base = history.EntryID{Index: d.Uint64(), Term: d.Uint64()}
		}
		if s.Flags&HasConfig != 0 {
			s.Config = d.Bytes(int(d.Uint32()))
		}
		if s.Flags&HasHard != 0 {
			s.Hard = HardState{d.Uint64(), d.Uint64(), d.Uint64()}
		}
		if s.Flags&hasEntries != 0 {
			n := int(d.Uint32())
			for i := 0; i < n && !d.Bad; i++ {
				e := recordEntry{typ: pb.EntryType(d.Uint8())}
				e.id.Term, e.id.Index = d.Uint64(), d.Uint64()
				size := int(d.Uint32())
				e.offset = uint32(d.Off)
				e.data = d.Bytes(size)
				s.entries = append(s.entries, e)
			}
		}
		if d.Bad {
			return raftgroup.ErrMalformedRecord
		}
		if err := visit(&s); err != nil {
			return err
		}
	}
	return nil
}

// Write adds the tombstone of a group to a record.
func (t Tombstone) Write(w *RecordWriter, group uint32) {
	s := Section{Flags: isDead, Group: group, RaftID: t.RaftID}
	if t.Lost {
		s.Flags |= isLost
	}
	w.BeginSection(&s, 0)
}

// Tombstone marks a raft ID that must not run on a drive again.
type Tombstone struct {
	RaftID uint64
	Lost   bool // whether the replica was lost; if so, its state stays in the KV until it is replaced
}
