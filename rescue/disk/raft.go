package disk

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/zeebo/xxh3"

	"holdfast/meta/history"
)

// See FORMATS.md, "The raft log".
const (
	hasBase         = 1
	hasConfig       = 2
	hasHard         = 4
	hasEntries      = 8
	isDead          = 16
	entryTypeNormal = 0 // Raft entry type that carries a command
	maxCommandSize  = 8 << 20
)

// entry describes a Raft log entry and the location of its data.
type entry struct {
	index, term uint64
	command     bool
	reader      *logReader
	pos         logPosition // position of the log record
	offset      uint32      // offset of the data within the record's payload
	length      uint32
	checksum    uint64                 // see commandChecksum
	load        func() ([]byte, error) // replaces reader if the entry is stored in a database
}

// commandChecksum returns the checksum of a command, or 0 for an entry that has none.
func commandChecksum(command []byte) uint64 {
	if len(command) == 0 {
		return 0
	}
	return xxh3.Hash(command)
}

func (e *entry) read() ([]byte, error) {
	if e.load != nil {
		return e.load()
	}
	offset := int64(e.pos.offset) + logHeaderSize + int64(e.offset)
	return readRange(e.reader.fs, e.reader.segmentPath(e.pos.segment), offset, int(min(e.length, maxCommandSize)))
}

// raftLog holds the entries that belong to one replica in a drive's shared Raft log.
type raftLog struct {
	reader     *logReader
	raftID     uint64
	voters     []uint64        // Raft IDs of the voters as of the log's base entry
	configured history.History // the lineage as of that entry
	commit     uint64          // the last index that was recorded as committed
	entryRun
	earlierRuns []entryRun // runs that precede gaps in the log, oldest first
}

// entryRun is a sequence of consecutive log entries.
type entryRun struct {
	hasStart   bool   // whether the run starts at a known base entry
	base, term uint64 // index and term of the entry that precedes the run, if hasStart is set
	entries    []entry
}

// readRaftLog scans the Raft log in a subdirectory, and returns the entries of each group.
func (d *Drive) readRaftLog(subdirectory string) map[uint32]*raftLog {
	reader := d.newLogReader(raftDirName, subdirectory)
	groups, dead := map[uint32]*raftLog{}, map[uint32]uint64{}
	err := reader.walk(0, func(at logPosition, _ uint8, payload []byte) {
		r := decoder{b: payload}
		for len(r.b) > r.offset && !r.truncated {
			r.applySection(reader, at, groups, dead)
		}
	})
	if err = cmp.Or(err, reader.damage); err != nil {
		d.problems = append(d.problems, err)
	}
	return groups
}

// applySection decodes one section of a log record and updates the groups' logs. If the section
// marks a replica as removed, its Raft ID is recorded in removedIDs.
func (d *decoder) applySection(reader *logReader, pos logPosition, groups map[uint32]*raftLog, removedIDs map[uint32]uint64) {
	flags, group, raftID := d.u8(), d.u32(), d.u64()
	if flags&isDead != 0 {
		removedIDs[group] = max(removedIDs[group], raftID)
		if g := groups[group]; g != nil && g.raftID <= raftID {
			delete(groups, group)
		}
	}
	g := groups[group]
	if g == nil || g.raftID != raftID {
		g = &raftLog{reader: reader, raftID: raftID}
	}
	if flags&hasBase != 0 {
		g.setBase(d.u64(), d.u64())
	}
	if flags&hasConfig != 0 {
		g.voters, g.configured.Lineage = parseConfig(d.next(int(d.u32())))
		g.configured.Last = history.EntryID{Index: g.base, Term: g.term}
	}
	if flags&hasHard != 0 {
		d.next(16)
		g.commit = d.u64()
	}
	if flags&hasEntries != 0 {
		for range d.u32() {
			e := entry{command: d.u8() == entryTypeNormal, term: d.u64(), index: d.u64(), reader: reader, pos: pos, length: d.u32()}
			e.offset = uint32(d.offset)
			data := d.next(int(e.length))
			if d.truncated {
				return
			}
			if e.command {
				e.checksum = commandChecksum(data)
			}
			g.add(e)
		}
	}
	if !d.truncated && raftID > removedIDs[group] {
		groups[group] = g
	}
}

// search returns the slice position of the first entry at or after the given log index.
func (r *entryRun) search(index uint64) int {
	return sort.Search(len(r.entries), func(i int) bool { return r.entries[i].index >= index })
}

// setBase discards all entries up to and including the entry with the given index and term. If the
// log does not contain that entry, all entries are discarded.
func (l *raftLog) setBase(index, term uint64) {
	i := l.search(index)
	if i < len(l.entries) && l.entries[i].index == index && l.entries[i].term == term {
		l.entries = l.entries[i+1:]
	} else {
		l.entries = nil
	}
	l.hasStart, l.base, l.term, l.earlierRuns = true, index, term, nil
}

// add appends e, replacing any entries at or after its index. If e is merely a copy of an existing
// entry, it is ignored.
func (l *raftLog) add(e entry) {
	if l.isRedundant(e) {
		return
	}
	if i := l.search(e.index); l.isPrecededBy(i, e.index-1) {
		l.entries = append(l.entries[:i], e)
		return
	}
	l.earlierRuns = append(l.earlierRuns, l.entryRun) // there is a gap before e, so start a new run
	l.entryRun = entryRun{}
	for n := len(l.earlierRuns) - 1; n >= 0; n-- {
		last := &l.earlierRuns[n]
		i := last.search(e.index)
		if last.entries = last.entries[:i]; last.isPrecededBy(i, e.index-1) {
			l.entryRun, l.earlierRuns = *last, l.earlierRuns[:n]
			break
		}
		if i > 0 || last.hasStart {
			break
		}
		l.earlierRuns = l.earlierRuns[:n]
	}
	l.entries = append(l.entries, e)
}

// isRedundant reports whether e is already in the log, or is at or before the log's base entry.
func (l *raftLog) isRedundant(e entry) bool {
	same := func(r *entryRun) bool {
		i := r.search(e.index)
		return r.hasStart && e.index <= r.base || i < len(r.entries) && r.entries[i].index == e.index && r.entries[i].term == e.term
	}
	return same(&l.entryRun) || slices.ContainsFunc(l.earlierRuns, func(r entryRun) bool { return same(&r) })
}

// isPrecededBy reports whether the entry just before slice position i has the given log index.
func (r *entryRun) isPrecededBy(i int, index uint64) bool {
	if i == 0 {
		return r.hasStart && r.base == index
	}
	return r.entries[i-1].index == index
}

// continuesFrom reports whether the run extends the log from the given entry without a gap or a
// term conflict.
func (r *entryRun) continuesFrom(index, term uint64) bool {
	if r.hasStart && r.base == index {
		return r.term == term
	}
	i := r.search(index)
	if i < len(r.entries) && r.entries[i].index == index {
		return r.entries[i].term == term
	}
	return i == 0 && len(r.entries) > 0 && r.entries[0].index == index+1 && r.entries[0].term >= term
}

// Commands calls the visit callback for each command in the replica's log whose index is greater
// than afterIndex.
func (r *Replica) Commands(afterIndex uint64, visit func(index uint64, command []byte) error) error {
	return r.visitEntries(afterIndex, true, visit)
}

// visitEntries calls visit for each log entry whose index is greater than afterIndex. It visits
// only commands if the commands argument is true, and only configuration changes otherwise.
func (r *Replica) visitEntries(afterIndex uint64, commands bool, visit func(index uint64, data []byte) error) error {
	if r.log == nil {
		return nil
	}
	return readEntries(r.log.entries[r.log.search(afterIndex+1):], commands, visit)
}

// LaterCommands calls visit for the commands in any of the replicas' logs that follow r.Last, even
// if the commands before them are lost. Of several commands at one index, the latest term wins.
func (r *Replica) LaterCommands(replicas []*Replica, visit func(index uint64, command []byte) error) error {
	term, index := r.Last()
	var all, later []entry
	for _, other := range replicas {
		for _, run := range other.allRuns {
			all = append(all, run.entries[run.search(index+1):]...)
		}
	}
	slices.SortFunc(all, func(a, b entry) int { return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(b.term, a.term)) })
	for _, e := range all {
		if e.index > index && e.term >= term {
			later, term, index = append(later, e), e.term, e.index
		}
	}
	return readEntries(later, true, visit)
}

// readEntries continues after an error, and returns the first one.
func readEntries(entries []entry, commands bool, visit func(index uint64, data []byte) error) (first error) {
	for _, e := range entries {
		if e.command != commands || e.length == 0 {
			continue
		}
		b, err := e.read()
		if err == nil {
			err = visit(e.index, b)
		}
		first = cmp.Or(first, err)
	}
	return first
}

// decoder reads little-endian integers from a buffer. It sets its truncated field if the buffer is
// too short.
type decoder struct {
	b         []byte
	offset    int
	truncated bool
}

func (d *decoder) next(n int) []byte {
	if d.truncated || n < 0 || n > len(d.b)-d.offset {
		d.truncated = true
		return make([]byte, 8)
	}
	d.offset += n
	return d.b[d.offset-n : d.offset]
}

func (d *decoder) u8() uint8   { return d.next(1)[0] }
func (d *decoder) u16() uint16 { return binary.LittleEndian.Uint16(d.next(2)) }
func (d *decoder) u32() uint32 { return binary.LittleEndian.Uint32(d.next(4)) }
func (d *decoder) u64() uint64 { return binary.LittleEndian.Uint64(d.next(8)) }
