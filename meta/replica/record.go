package replica

import (
	"encoding/binary"
	"errors"
	"fmt"

	"holdfast/internal/fields"

	pb "go.etcd.io/raft/v3/raftpb"
)

// kindSections is the only record kind in a raft log. See doc.go for the format.
const kindSections uint8 = 1

// Flags for the optional parts of a section, in the order in which the parts are written.
const (
	hasBase    uint8 = 1 << 0 // the replica's log restarts after (index, term), and older entries are discarded
	hasConfig  uint8 = 1 << 1 // the group's configuration at the base
	hasHard    uint8 = 1 << 2 // hard state
	hasEntries uint8 = 1 << 3
	isDead     uint8 = 1 << 4 // tombstone: this raft ID and all lower ones must not run on this drive again
	isLost     uint8 = 1 << 5 // with isDead: the replica lost its log or state, as opposed to being removed
	knownParts       = hasBase | hasConfig | hasHard | hasEntries | isDead | isLost
)

const (
	sectionHeaderLen = 1 + 4 + 8
	entryHeaderLen   = 1 + 8 + 8 + 4
	// inlineDataThreshold is the size in bytes below which entry data is copied into the header
	// buffer. Copying keeps a record with many small entries from being split over many slices.
	inlineDataThreshold = 512
	// maxRecordBytes is the size at which a new record is started. A record can exceed this size by
	// one entry and still stay below the log's limit of 8 MiB. Keeping records small also limits
	// the cost of reading one old entry.
	maxRecordBytes = 2 << 20
	// MaxCommand is the maximum size of a command in bytes. It ensures that any entry fits in a
	// record.
	MaxCommand = 4 << 20
)

var errMalformedRecord = errors.New("replica: malformed raft record")

// hardState is Raft's HardState without pointer fields.
type hardState struct{ term, vote, commit uint64 }

// section is the part of a record that belongs to one replica. A decoded section references the
// payload's memory.
type section struct {
	flags   uint8
	group   uint32
	raftID  uint64
	base    entryID
	config  []byte
	hard    hardState
	entries []recordEntry
}

type entryID struct{ index, term uint64 }

// recordEntry is an entry within a record.
type recordEntry struct {
	typ    pb.EntryType
	id     entryID
	offset uint32 // offset of data within the payload
	data   []byte
}

// recordWriter builds a record without copying large entry data.
type recordWriter struct {
	parts     [][]byte
	headers   []byte // bytes not yet added to parts
	headerBuf []byte // reusable backing array for headers
	size      int    // total size of parts and headers
}

// headerBufSize is the size in bytes of the reusable buffer for headers and small entries.
const headerBufSize = 8 << 10

func (w *recordWriter) reset() {
	if w.headerBuf == nil {
		w.headerBuf = make([]byte, 0, headerBufSize)
	}
	w.parts, w.headers, w.size = clearForReuse(w.parts), w.headerBuf, 0
}

// flushHeaders adds the pending header bytes to w.parts as a new slice. That slice stays valid even
// if a later append reallocates w.headers, because it references the original array.
func (w *recordWriter) flushHeaders() {
	if len(w.headers) > 0 {
		w.parts = append(w.parts, w.headers)
		w.headers = w.headers[len(w.headers):]
	}
}

// beginSection writes a section, except for its entries. The caller must then call writeEntry
// numEntries times.
func (w *recordWriter) beginSection(s *section, numEntries int) {
	flags := s.flags &^ hasEntries
	if numEntries > 0 {
		flags |= hasEntries
	}
	before := len(w.headers)
	h := append(w.headers, flags)
	h = binary.LittleEndian.AppendUint32(h, s.group)
	h = binary.LittleEndian.AppendUint64(h, s.raftID)
	if flags&hasBase != 0 {
		h = binary.LittleEndian.AppendUint64(h, s.base.index)
		h = binary.LittleEndian.AppendUint64(h, s.base.term)
	}
	if flags&hasConfig != 0 {
		h = binary.LittleEndian.AppendUint32(h, uint32(len(s.config)))
		h = append(h, s.config...)
	}
	if flags&hasHard != 0 {
		h = binary.LittleEndian.AppendUint64(h, s.hard.term)
		h = binary.LittleEndian.AppendUint64(h, s.hard.vote)
		h = binary.LittleEndian.AppendUint64(h, s.hard.commit)
	}
	if numEntries > 0 {
		h = binary.LittleEndian.AppendUint32(h, uint32(numEntries))
	}
	w.headers = h
	w.size += len(h) - before
}

// writeEntry writes one entry and returns the offset of its data within the payload.
func (w *recordWriter) writeEntry(e *pb.Entry) uint32 {
	data := e.GetData()
	h := append(w.headers, uint8(e.GetType()))
	h = binary.LittleEndian.AppendUint64(h, e.GetTerm())
	h = binary.LittleEndian.AppendUint64(h, e.GetIndex())
	h = binary.LittleEndian.AppendUint32(h, uint32(len(data)))
	w.headers = h
	offset := w.size + entryHeaderLen
	if len(data) < inlineDataThreshold {
		w.headers = append(w.headers, data...)
	} else {
		w.flushHeaders()
		w.parts = append(w.parts, data)
	}
	w.size = offset + len(data)
	return uint32(offset)
}

// finish returns the payload, which is valid until the next reset.
func (w *recordWriter) finish() [][]byte {
	w.flushHeaders()
	return w.parts
}

// decodeRecord calls visit for each section of a record.
func decodeRecord(payload []byte, visit func(*section) error) error {
	d := fields.Reader{Buf: payload}
	var s section
	for d.Off < len(payload) {
		entries := s.entries[:0]
		s = section{flags: d.Uint8(), group: d.Uint32(), raftID: d.Uint64(), entries: entries}
		if s.flags&^knownParts != 0 {
			return fmt.Errorf("%w: unknown flags in %#x", errMalformedRecord, s.flags)
		}
		if s.flags&hasBase != 0 {
			s.base = entryID{d.Uint64(), d.Uint64()}
		}
		if s.flags&hasConfig != 0 {
			s.config = d.Bytes(int(d.Uint32()))
		}
		if s.flags&hasHard != 0 {
			s.hard = hardState{d.Uint64(), d.Uint64(), d.Uint64()}
		}
		if s.flags&hasEntries != 0 {
			n := int(d.Uint32())
			for i := 0; i < n && !d.Bad; i++ {
				e := recordEntry{typ: pb.EntryType(d.Uint8())}
				e.id.term, e.id.index = d.Uint64(), d.Uint64()
				size := int(d.Uint32())
				e.offset = uint32(d.Off)
				e.data = d.Bytes(size)
				s.entries = append(s.entries, e)
			}
		}
		if d.Bad {
			return errMalformedRecord
		}
		if err := visit(&s); err != nil {
			return err
		}
	}
	return nil
}
