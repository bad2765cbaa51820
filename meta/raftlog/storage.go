package raftlog

import (
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/node/drive/log"
)

// Storage implements raft.Storage for one replica, and is owned by the loop. It holds the log
// position of every entry and caches the newest entries. Entries are visible as soon as they are
// submitted to the log, before they are durable. This is safe because Raft checks its own unstable
// entries first.
type Storage struct {
	Log   Log
	Hard  HardState
	Conf  *pb.ConfState   // used only by InitialState
	Base  history.EntryID // the entry that precedes the first entry in refs
	Refs  []EntryRef      // refs[i] describes the entry at index base.index+1+i
	cache []*pb.Entry     // the newest entries
	// cacheBytes is the total size of the data in cache, and CacheLimit is its maximum.
	cacheBytes int
	CacheLimit int

	Appended int64 // total data size of all entries that were ever appended

	HardPos log.Pos // position of the last record with the hard state

	SnapshotFunc func() (*pb.Snapshot, error)
	scratch      []byte // buffer for reading old records
}

// EntryRef locates an entry in the log. pos is zero until the entry has been written.
type EntryRef struct {
	Pos    log.Pos
	Term   uint64
	Offset uint32
	Size   uint32
	sum    uint32 // see Storage.Checksum
	Type   uint8
}

// Last returns the index of the last entry.
func (s *Storage) Last() uint64 { return s.Base.Index + uint64(len(s.Refs)) }

// Ref returns the location of the entry at index, which must be in the log.
func (s *Storage) Ref(index uint64) *EntryRef { return &s.Refs[index-s.Base.Index-1] }

// BytesAfter returns the total data size of the entries after index.
func (s *Storage) BytesAfter(index uint64) (size int64) {
	for i := s.Last(); i > max(index, s.Base.Index); i-- {
		size += int64(s.Ref(i).Size)
	}
	return size
}

// firstCachedIndex returns the index of the oldest cached entry.
func (s *Storage) firstCachedIndex() uint64 { return s.Last() + 1 - uint64(len(s.cache)) }

// Append adds entries, replacing any existing entries at or after the first new index.
func (s *Storage) Append(entries []*pb.Entry) error {
	first := entries[0].GetIndex()
	if first > s.Last()+1 || first <= s.Base.Index {
		return fmt.Errorf("replica: entry %d does not follow the last entry %d (base index %d)", first, s.Last(), s.Base.Index)
	}
	s.truncate(first)
	for _, e := range entries {
		size := len(e.GetData())
		s.Refs = append(s.Refs, EntryRef{Term: e.GetTerm(), Size: uint32(size), Type: uint8(e.GetType())})
		if size > 0 {
			s.Refs[len(s.Refs)-1].sum = uint32(xxh3.Hash(e.GetData()))
		}
		s.cache = append(s.cache, e)
		s.cacheBytes += size
		s.Appended += int64(size)
	}
	s.TrimCache()
	return nil
}

// truncate discards the entries at and after index.
func (s *Storage) truncate(index uint64) {
	for s.Last() >= index {
		s.Refs = s.Refs[:len(s.Refs)-1]
		if c := len(s.cache) - 1; c >= 0 {
			s.cacheBytes -= len(s.cache[c].GetData())
			s.cache[c] = nil
			s.cache = s.cache[:c]
		}
	}
}

// TrimCache evicts the oldest entries until the cache is within its limit. It keeps entries that
// have not been written yet.
func (s *Storage) TrimCache() {
	for s.cacheBytes > s.CacheLimit && len(s.cache) > 1 && !s.Ref(s.firstCachedIndex()).Pos.IsZero() {
		s.evictThrough(s.firstCachedIndex())
	}
}

// evictThrough evicts the entries up to and including index from the cache.
func (s *Storage) evictThrough(index uint64) {
	for len(s.cache) > 0 && s.firstCachedIndex() <= index {
		s.cacheBytes -= len(s.cache[0].GetData())
		s.cache[0] = nil
		s.cache = s.cache[1:]
	}
}

// SetPosition records where an entry was written, unless it has since been replaced.
func (s *Storage) SetPosition(e history.EntryID, pos log.Pos, offset uint32) {
	if s.hasEntry(e) {
		r := s.Ref(e.Index)
		r.Pos, r.Offset = pos, offset
	}
}

// Compact discards the entries up to and including index.
func (s *Storage) Compact(index uint64) {
	if index <= s.Base.Index {
		return
	}
	s.evictThrough(index)
	n := index - s.Base.Index
	s.Base = history.EntryID{Index: index, Term: s.Refs[n-1].Term}
	// Copy the slice if at least half of it was discarded. Otherwise the unused prefix is freed
	// when append next reallocates the slice.
	if s.Refs = s.Refs[n:]; int(n) >= len(s.Refs) {
		s.Refs = slices.Clone(s.Refs)
	}
}

// Reset discards all entries and restarts the log after base.
func (s *Storage) Reset(base history.EntryID) {
	s.Base, s.Refs, s.cache, s.cacheBytes = base, nil, nil, 0
}

// hasEntry reports whether e is in the log. The index and term identify an entry uniquely.
func (s *Storage) hasEntry(e history.EntryID) bool {
	return e.Index > s.Base.Index && e.Index <= s.Last() && s.Ref(e.Index).Term == e.Term
}

// replayBase handles a base entry during log replay. If the log already contains that entry, the
// record was written when the replica's state was copied to the end of the log. A power failure may
// have interrupted the copy, so the entries after the base are kept. If the current base has term
// 0, it matches any term; see Replica.BaseTruncated.
func (s *Storage) replayBase(base history.EntryID) {
	switch {
	case s.hasEntry(base):
		s.Compact(base.Index)
	case base.Index == s.Base.Index && (s.Base.Term == 0 || s.Base.Term == base.Term):
		s.Base = base
	default:
		s.Reset(base)
	}
}

// OldestPos returns the oldest log position that this replica still needs.
func (s *Storage) OldestPos() log.Pos {
	oldest := s.HardPos
	if len(s.Refs) > 0 && !s.Refs[0].Pos.IsZero() && s.Refs[0].Pos.Less(oldest) {
		oldest = s.Refs[0].Pos
	}
	return oldest
}

// InitialState implements raft.Storage.
func (s *Storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return &pb.HardState{Term: new(s.Hard.Term), Vote: new(s.Hard.Vote), Commit: new(s.Hard.Commit)}, s.Conf, nil
}

// Entries implements raft.Storage.
func (s *Storage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	if lo <= s.Base.Index {
		return nil, raft.ErrCompacted
	}
	if hi > s.Last()+1 {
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
func (s *Storage) readEntries(lo, hi uint64) ([]*pb.Entry, error) {
	cached := s.firstCachedIndex()
	if lo >= cached {
		return s.cache[lo-cached : hi-cached], nil
	}
	pos := s.Ref(lo).Pos
	kind, payload, err := s.Log.Read(pos, s.scratch)
	if err != nil {
		return nil, fmt.Errorf("replica: read entry %d: %w", lo, err)
	}
	s.scratch = payload[:0]
	if kind != KindSections {
		return nil, fmt.Errorf("%w: unknown record kind %d at %s", raftgroup.ErrMalformedRecord, kind, pos)
	}
	if cap(s.scratch) > MaxRecordBytes/4 {
		s.scratch = nil
	}
	var out []*pb.Entry
	for i := lo; i < min(hi, cached) && s.Ref(i).Pos == pos; i++ {
		r := s.Ref(i)
		if int(r.Offset)+int(r.Size) > len(payload) {
			return nil, fmt.Errorf("%w: entry %d extends past the end of the record at %s", raftgroup.ErrMalformedRecord, i, pos)
		}
		out = append(out, NewEntry(pb.EntryType(r.Type), history.EntryID{Index: i, Term: r.Term}, append([]byte(nil), payload[r.Offset:r.Offset+r.Size]...)))
	}
	return out, nil
}

// NewEntry returns a Raft entry. Nil data stays nil, as in the entries that Raft creates.
func NewEntry(typ pb.EntryType, entry history.EntryID, data []byte) *pb.Entry {
	e := &pb.Entry{Term: new(entry.Term), Index: new(entry.Index), Data: data}
	if typ != pb.EntryNormal {
		e.Type = typ.Enum()
	}
	return e
}

// DataBytes returns the total data size of entries.
func DataBytes(entries []*pb.Entry) (size int) {
	for _, e := range entries {
		size += len(e.GetData())
	}
	return size
}

// entrySize returns the approximate encoded size of e. Raft's size limits apply to encoded sizes.
func entrySize(e *pb.Entry) int { return len(e.GetData()) + 24 }

// Term implements raft.Storage.
func (s *Storage) Term(index uint64) (uint64, error) {
	switch {
	case index < s.Base.Index:
		return 0, raft.ErrCompacted
	case index == s.Base.Index:
		return s.Base.Term, nil
	case index > s.Last():
		return 0, raft.ErrUnavailable
	}
	return s.Ref(index).Term, nil
}

// LastIndex implements raft.Storage.
func (s *Storage) LastIndex() (uint64, error) { return s.Last(), nil }

// FirstIndex implements raft.Storage.
func (s *Storage) FirstIndex() (uint64, error) { return s.Base.Index + 1, nil }

// Snapshot implements raft.Storage.
func (s *Storage) Snapshot() (*pb.Snapshot, error) { return s.SnapshotFunc() }

// LastID returns the index and term of the last entry.
func (s *Storage) LastID() history.EntryID {
	term, _ := s.Term(s.Last()) // the last index is always in range
	return history.EntryID{Index: s.Last(), Term: term}
}

// ContinuesFrom reports whether the log continues from a committed entry. The term of a truncated
// base is unknown, but the base was committed too, and so must be the same entry.
func (s *Storage) ContinuesFrom(committed history.EntryID) bool {
	term, err := s.Term(committed.Index)
	return err == nil && (term == committed.Term || term == 0)
}

// Checksum returns the checksum of an entry's data. It returns 0 if the entry is not in the log, is
// empty, or was not loaded when the log was opened.
func (s *Storage) Checksum(e history.EntryID) uint32 {
	if !s.hasEntry(e) {
		return 0
	}
	return s.Ref(e.Index).sum
}
