package disk

import (
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"sort"
)

// See FORMATS.md, "The raft log".
const (
	hasBase    = 1
	hasConfig  = 2
	hasHard    = 4
	hasEntries = 8
	isDead     = 16
	normal     = 0 // Raft entry type that carries a command
	maxPerRead = 8 << 20
)

// entry describes a Raft log entry and the location of its data.
type entry struct {
	index, term uint64
	command     bool
	at          place  // position of the log record
	offset      uint32 // offset of the data within the record's payload
	length      uint32
}

// raftLog holds the entries of one replica in a drive's Raft log.
type raftLog struct {
	raftID uint64
	voters int // number of voters at the base
	run
	torn []run // runs that precede gaps in the log, oldest first
}

// entryRun is a sequence of consecutive log entries.
type run struct {
	begins     bool   // the run starts at a known base
	base, term uint64 // the entry before the first, if hasStart is set
	entries    []entry
}

// readRaftLog scans the drive's Raft log and returns the entries of each group.
func (d *Drive) readRaftLog() (map[uint32]*raftLog, error) {
	groups, dead := map[uint32]*raftLog{}, map[uint32]uint64{}
	err := d.raft.walk(0, func(at place, _ uint8, payload []byte) {
		r := fields{b: payload}
		for len(r.b) > r.at && !r.short {
			r.section(at, groups, dead)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("read the raft log: %w", err)
	}
	return groups, nil
}

// applySection decodes one section of a log record and applies it to groups and dead.
func (r *fields) section(at place, groups map[uint32]*raftLog, dead map[uint32]uint64) {
	flags, group, raftID := r.u8(), r.u32(), r.u64()
	if flags&isDead != 0 {
		dead[group] = max(dead[group], raftID)
		if g := groups[group]; g != nil && g.raftID <= raftID {
			delete(groups, group)
		}
	}
	g := groups[group]
	if g == nil || g.raftID != raftID {
		g = &raftLog{raftID: raftID}
	}
	if flags&hasBase != 0 {
		g.beginBehind(r.u64(), r.u64())
	}
	if flags&hasConfig != 0 {
		g.voters = votersOf(r.take(int(r.u32())))
	}
	if flags&hasHard != 0 {
		r.take(24)
	}
	if flags&hasEntries != 0 {
		for range r.u32() {
			e := entry{command: r.u8() == normal, term: r.u64(), index: r.u64(), at: at, length: r.u32()}
			e.offset = uint32(r.at)
			if r.take(int(e.length)); r.short {
				return
			}
			g.add(e)
		}
	}
	if !r.short && raftID > dead[group] {
		groups[group] = g
	}
}

// search returns the position of the first entry whose index is at least index.
func (g *run) find(index uint64) int {
	return sort.Search(len(g.entries), func(i int) bool { return g.entries[i].index >= index })
}

// setBase discards all entries up to and including the given one. If the log does not contain that
// entry, all entries are discarded.
func (g *raftLog) beginBehind(index, term uint64) {
	i := g.find(index)
	if i < len(g.entries) && g.entries[i].index == index && g.entries[i].term == term {
		g.entries = g.entries[i+1:]
	} else {
		g.entries = nil
	}
	g.begins, g.base, g.term, g.torn = true, index, term, nil
}

// add appends e, replacing any entries at or after its index. It ignores e if it is only a
// rewritten copy of an existing entry.
func (g *raftLog) add(e entry) {
	if g.has(e) {
		return
	}
	if i := g.find(e.index); g.reaches(i, e.index-1) {
		g.entries = append(g.entries[:i], e)
		return
	}
	g.torn = append(g.torn, g.run) // the entries in between are lost
	g.run = run{}
	for n := len(g.torn) - 1; n >= 0; n-- {
		last := &g.torn[n]
		i := last.find(e.index)
		if last.entries = last.entries[:i]; last.reaches(i, e.index-1) {
			g.run, g.torn = *last, g.torn[:n]
			break
		}
		if i > 0 || last.begins {
			break
		}
		g.torn = g.torn[:n]
	}
	g.entries = append(g.entries, e)
}

// isRedundant reports whether e is already in the log or is covered by its base.
func (g *raftLog) has(e entry) bool {
	same := func(r *run) bool {
		i := r.find(e.index)
		return r.begins && e.index <= r.base || i < len(r.entries) && r.entries[i].index == e.index && r.entries[i].term == e.term
	}
	return same(&g.run) || slices.ContainsFunc(g.torn, func(r run) bool { return same(&r) })
}

// isPrecededBy reports whether the entry before position i has the given index.
func (g *run) reaches(i int, index uint64) bool {
	if i == 0 {
		return g.begins && g.base == index
	}
	return g.entries[i-1].index == index
}

// continuesFrom reports whether the run extends the log from the given entry without a gap or a
// term conflict.
func (g *run) follows(index, term uint64) bool {
	if g.begins && g.base == index {
		return g.term == term
	}
	i := g.find(index)
	if i < len(g.entries) && g.entries[i].index == index {
		return g.entries[i].term == term
	}
	return i == 0 && len(g.entries) > 0 && g.entries[0].index == index+1 && g.entries[0].term >= term
}

// Commands calls visit for each command in the replica's log whose index is greater than after.
func (r *Replica) Commands(after uint64, visit func(index uint64, command []byte) error) error {
	if r.log == nil {
		return nil
	}
	var file *os.File
	defer func() { file.Close() }()
	segment := uint64(0)
	for _, e := range r.log.entries[r.log.find(after+1):] {
		if !e.command || e.length == 0 {
			continue
		}
		if file == nil || e.at.segment != segment {
			file.Close()
			var err error
			if file, err = os.Open(r.Drive.raft.path(e.at.segment)); err != nil {
				return err
			}
			segment = e.at.segment
		}
		b := make([]byte, min(e.length, maxPerRead))
		if _, err := file.ReadAt(b, int64(e.at.offset)+logHeader+int64(e.offset)); err != nil {
			return fmt.Errorf("%s: command %d of group %d: %w", r.Drive.Path, e.index, r.Group, err)
		}
		if err := visit(e.index, b); err != nil {
			return err
		}
	}
	return nil
}

// decoder reads little-endian integers from a buffer. It sets truncated if the buffer is too short.
type fields struct {
	b     []byte
	at    int
	short bool
}

func (r *fields) take(n int) []byte {
	if r.short || n < 0 || n > len(r.b)-r.at {
		r.short = true
		return make([]byte, 8)
	}
	r.at += n
	return r.b[r.at-n : r.at]
}

func (r *fields) u8() uint8   { return r.take(1)[0] }
func (r *fields) u32() uint32 { return binary.LittleEndian.Uint32(r.take(4)) }
func (r *fields) u64() uint64 { return binary.LittleEndian.Uint64(r.take(8)) }
