package replica

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/node/drive/log"
)

// storage implements raft.Storage for one replica, and is owned by the loop. It holds the log
// position of every entry and caches the newest entries. Entries are visible as soon as they are
// submitted to the log, before they are durable. This is safe because Raft checks its own unstable
// entries first.
type storage struct {
	log   Log
	hard  hardState
	conf  *pb.ConfState // used only by InitialState
	base  entryID       // the entry that precedes the first entry in refs
	refs  []entryRef    // refs[i] describes the entry at index base.index+1+i
	cache []*pb.Entry   // the newest entries
	// cacheBytes is the total size of the data in cache, and cacheLimit is its maximum.
	cacheBytes int
	cacheLimit int

	appended int64 // total data size of all entries that were ever appended

	hardPos log.Pos // position of the last record with the hard state

	snapshot func() (*pb.Snapshot, error)
	scratch  []byte // buffer for reading old records
}

// entryRef locates an entry in the log. pos is zero until the entry has been written.
type entryRef struct {
	pos    log.Pos
	term   uint64
	offset uint32
	size   uint32
	typ    uint8
}

func (s *storage) lastIndex() uint64 { return s.base.index + uint64(len(s.refs)) }

func (s *storage) ref(index uint64) *entryRef { return &s.refs[index-s.base.index-1] }

// bytesAfter returns the total data size of the entries after index.
func (s *storage) bytesAfter(index uint64) (size int64) {
	for i := s.lastIndex(); i > max(index, s.base.index); i-- {
		size += int64(s.ref(i).size)
	}
	return size
}

// firstCachedIndex returns the index of the oldest cached entry.
func (s *storage) firstCachedIndex() uint64 { return s.lastIndex() + 1 - uint64(len(s.cache)) }

// append adds entries, replacing any existing entries at or after the first new index.
func (s *storage) append(entries []*pb.Entry) error {
	first := entries[0].GetIndex()
	if first > s.lastIndex()+1 || first <= s.base.index {
		return fmt.Errorf("replica: entry %d does not follow the last entry %d (base index %d)", first, s.lastIndex(), s.base.index)
	}
	s.truncate(first)
	for _, e := range entries {
		size := len(e.GetData())
		s.refs = append(s.refs, entryRef{term: e.GetTerm(), size: uint32(size), typ: uint8(e.GetType())})
		s.cache = append(s.cache, e)
		s.cacheBytes += size
		s.appended += int64(size)
	}
	s.trimCache()
	return nil
}

// truncate discards the entries at and after index.
func (s *storage) truncate(index uint64) {
	for s.lastIndex() >= index {
		s.refs = s.refs[:len(s.refs)-1]
		if c := len(s.cache) - 1; c >= 0 {
			s.cacheBytes -= len(s.cache[c].GetData())
			s.cache[c] = nil
			s.cache = s.cache[:c]
		}
	}
}

// trimCache evicts the oldest entries until the cache is within its limit. It keeps entries that
// have not been written yet.
func (s *storage) trimCache() {
	for s.cacheBytes > s.cacheLimit && len(s.cache) > 1 && !s.ref(s.firstCachedIndex()).pos.IsZero() {
		s.evictThrough(s.firstCachedIndex())
	}
}

// evictThrough evicts the entries up to and including index from the cache.
func (s *storage) evictThrough(index uint64) {
	for len(s.cache) > 0 && s.firstCachedIndex() <= index {
		s.cacheBytes -= len(s.cache[0].GetData())
		s.cache[0] = nil
		s.cache = s.cache[1:]
	}
}

// setPosition records where an entry was written, unless it has since been replaced.
func (s *storage) setPosition(e entryID, pos log.Pos, offset uint32) {
	if s.hasEntry(e) {
		r := s.ref(e.index)
		r.pos, r.offset = pos, offset
	}
}

// compact discards the entries up to and including index.
func (s *storage) compact(index uint64) {
	if index <= s.base.index {
		return
	}
	s.evictThrough(index)
	n := index - s.base.index
	s.base = entryID{index, s.refs[n-1].term}
	// Copy the slice if at least half of it was discarded. Otherwise the unused prefix is freed
	// when append next reallocates the slice.
	if s.refs = s.refs[n:]; int(n) >= len(s.refs) {
		s.refs = slices.Clone(s.refs)
	}
}

// reset discards all entries and restarts the log after base.
func (s *storage) reset(base entryID) {
	s.base, s.refs, s.cache, s.cacheBytes = base, nil, nil, 0
}

// hasEntry reports whether e is in the log. The index and term identify an entry uniquely.
func (s *storage) hasEntry(e entryID) bool {
	return e.index > s.base.index && e.index <= s.lastIndex() && s.ref(e.index).term == e.term
}

// replayBase handles a base entry during log replay. If the log already contains that entry, the
// record was written when the replica's state was copied to the end of the log. A power failure may
// have interrupted the copy, so the entries after the base are kept. If the current base has term
// 0, it matches any term; see recoveredReplica.baseTruncated.
func (s *storage) replayBase(base entryID) {
	switch {
	case s.hasEntry(base):
		s.compact(base.index)
	case base.index == s.base.index && (s.base.term == 0 || s.base.term == base.term):
		s.base = base
	default:
		s.reset(base)
	}
}

// oldestPos returns the oldest log position that this replica still needs.
func (s *storage) oldestPos() log.Pos {
	oldest := s.hardPos
	if len(s.refs) > 0 && !s.refs[0].pos.IsZero() && s.refs[0].pos.Less(oldest) {
		oldest = s.refs[0].pos
	}
	return oldest
}

// InitialState implements raft.Storage.
func (s *storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return &pb.HardState{Term: new(s.hard.term), Vote: new(s.hard.vote), Commit: new(s.hard.commit)}, s.conf, nil
}

// Entries implements raft.Storage.
func (s *storage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	if lo <= s.base.index {
		return nil, raft.ErrCompacted
	}
	if hi > s.lastIndex()+1 {
		return nil, raft.ErrUnavailable
	}
	out := make([]*pb.Entry, 0, min(hi-lo, 64))
	var size uint64
	for lo < hi {
		batch, err := s.readEntries(lo, hi)
		if err != nil {
			return nil, err
		}
		for _, e := range batch {
			if size += uint64(entrySize(e)); size > maxSize && len(out) > 0 {
				return out, nil
			}
			out = append(out, e)
		}
		lo += uint64(len(batch))
	}
	return out, nil
}

// readEntries returns entries of the range [lo, hi), starting at lo. It reads from a single source,
// either the cache or one log record, so it may return only part of the range. This is the only
// place where a loop reads from the disk. Disk reads are needed after a restart or when a follower
// is far behind.
func (s *storage) readEntries(lo, hi uint64) ([]*pb.Entry, error) {
	cached := s.firstCachedIndex()
	if lo >= cached {
		return s.cache[lo-cached : hi-cached], nil
	}
	pos := s.ref(lo).pos
	kind, payload, err := s.log.Read(pos, s.scratch)
	if err != nil {
		return nil, fmt.Errorf("replica: read entry %d: %w", lo, err)
	}
	s.scratch = payload[:0]
	if kind != kindSections {
		return nil, fmt.Errorf("%w: unknown record kind %d at %s", errMalformedRecord, kind, pos)
	}
	if cap(s.scratch) > maxRecordBytes/4 {
		s.scratch = nil
	}
	var out []*pb.Entry
	for i := lo; i < min(hi, cached) && s.ref(i).pos == pos; i++ {
		r := s.ref(i)
		if int(r.offset)+int(r.size) > len(payload) {
			return nil, fmt.Errorf("%w: entry %d extends past the end of the record at %s", errMalformedRecord, i, pos)
		}
		out = append(out, newEntry(pb.EntryType(r.typ), entryID{i, r.term}, append([]byte(nil), payload[r.offset:r.offset+r.size]...)))
	}
	return out, nil
}

// newEntry returns a Raft entry. Nil data stays nil, as in the entries that Raft creates.
func newEntry(typ pb.EntryType, entry entryID, data []byte) *pb.Entry {
	e := &pb.Entry{Term: new(entry.term), Index: new(entry.index), Data: data}
	if typ != pb.EntryNormal {
		e.Type = typ.Enum()
	}
	return e
}

// dataBytes returns the total data size of entries.
func dataBytes(entries []*pb.Entry) (size int) {
	for _, e := range entries {
		size += len(e.GetData())
	}
	return size
}

// entrySize returns the approximate encoded size of e. Raft's size limits apply to encoded sizes.
func entrySize(e *pb.Entry) int { return len(e.GetData()) + 24 }

// Term implements raft.Storage.
func (s *storage) Term(index uint64) (uint64, error) {
	switch {
	case index < s.base.index:
		return 0, raft.ErrCompacted
	case index == s.base.index:
		return s.base.term, nil
	case index > s.lastIndex():
		return 0, raft.ErrUnavailable
	}
	return s.ref(index).term, nil
}

// LastIndex implements raft.Storage.
func (s *storage) LastIndex() (uint64, error) { return s.lastIndex(), nil }

// FirstIndex implements raft.Storage.
func (s *storage) FirstIndex() (uint64, error) { return s.base.index + 1, nil }

// Snapshot implements raft.Storage.
func (s *storage) Snapshot() (*pb.Snapshot, error) { return s.snapshot() }
