package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// See FORMATS.md, "The KV".
const (
	configPrefix  = "rc"
	appliedPrefix = "ra"
	piecePrefix   = "rp"
	rangePrefix   = 'g'
	rangeLen      = 9
)

const (
	raftDirName = "raft"
	// setAsideSuffix follows the name of a database or log that a server stopped using. It may be
	// followed by a number.
	setAsideSuffix = ".damaged"
)

// UnknownGroup is the group of records that are no longer assigned to one, because their database
// is damaged.
const UnknownGroup = math.MaxUint32

// Origin is the kind of storage in which a replica was found.
type Origin int

// The origins, in order of preference.
const (
	Live     Origin = iota // the directories badger and raft
	SetAside               // badger.damaged* or raft.damaged*
	Backup
)

// Replica is a drive's copy of a metadata group. It consists of the records that were flushed to
// the database, plus the commands that were logged after the last flush.
type Replica struct {
	Group  uint32
	Origin Origin
	// Path and Taken identify a backup. Kept is set if it is marked as the last good state.
	Path  string
	Taken time.Time
	Kept  bool
	// HasBaseState is true if the replica has records, or if its log goes back to the creation of
	// the group. Otherwise the replica has only commands.
	HasBaseState bool
	// Applied is the log index of the last command that is reflected in the records.
	Applied uint64
	// RaftID identifies the replica within its group.
	RaftID uint64

	voters   []uint64         // Raft IDs of the voters as of Applied, or nil if unknown
	term     uint64           // term of the command at Applied
	records  func() *database // nil if there are no records
	prefix   []byte           // of the keys in the database
	allRuns  []entryRun       // includes the runs that selectUsableRun discards
	log      *raftLog
	lastSeen struct{ term, index uint64 } // the last command seen, even if it follows a gap
}

// Replicas returns the copies of all groups on the drive. A group can have several.
func (d *Drive) Replicas() []*Replica {
	all := pairReplicas(Live, d.db, d.readRaftLog(raftDirName))
	entries, err := d.fs.ReadDir(d.Path)
	if err != nil {
		d.problems = append(d.problems, err)
	}
	for _, entry := range entries {
		switch name := entry.Name(); {
		case strings.HasPrefix(name, databaseDirName+setAsideSuffix):
			db := d.openDatabase(name)
			// Valid checksums do not prove that it is complete: a compaction may have lost a table.
			db.recordDamage(db.path, errors.New("a server has set this database aside"))
			all = append(all, pairReplicas(SetAside, db, nil)...)
		case strings.HasPrefix(name, raftDirName+setAsideSuffix):
			all = append(all, pairReplicas(SetAside, &database{}, d.readRaftLog(name))...)
		}
	}
	return append(all, d.backupReplicas()...)
}

// pairReplicas returns the replicas that have records in db, a log in logs, or both.
func pairReplicas(origin Origin, db *database, logs map[uint32]*raftLog) (all []*Replica) {
	byGroup := map[uint32]*Replica{}
	for group, log := range logs {
		r := &Replica{Group: group, log: log, RaftID: log.raftID, voters: log.voters}
		r.initFromLogStart()
		if byGroup[group] = r; r.HasBaseState && db.damage() != nil {
			// The log is a complete copy that does not depend on the damaged records.
			logOnly := *r
			logOnly.log = new(*log)
			all = append(all, &logOnly)
		}
	}
	for config := range db.scan([]byte(configPrefix)) {
		if len(config.key) == len(configPrefix)+4 && len(config.value) >= 16 {
			db.loadStoredReplica(byGroup, config.key[len(configPrefix):], config.value)
		}
	}
	if all = slices.AppendSeq(all, maps.Values(byGroup)); db.damage() != nil {
		all = append(all, db.unassignedRanges(all)...)
	}
	for _, r := range all {
		r.Origin = origin
		r.selectUsableRun()
	}
	return all
}

// unassignedRanges returns a replica for each range that none of the known replicas uses. A single
// block usually holds the assignments of all ranges.
func (db *database) unassignedRanges(known []*Replica) (found []*Replica) {
	for from := []byte{rangePrefix}; ; {
		key := db.first([]byte{rangePrefix}, from).key
		if len(key) < rangeLen {
			return found
		}
		prefix := key[:rangeLen]
		if !slices.ContainsFunc(known, func(r *Replica) bool { return bytes.Equal(r.prefix, prefix) }) {
			found = append(found, &Replica{Group: UnknownGroup, HasBaseState: true, prefix: prefix, records: func() *database { return db }})
		}
		rangeID := binary.BigEndian.Uint64(prefix[1:])
		if rangeID == math.MaxUint64 {
			return found
		}
		from = binary.BigEndian.AppendUint64([]byte{rangePrefix}, rangeID+1)
	}
}

// Damage returns an error if some of the replica's records may be missing.
func (r *Replica) Damage() error {
	if r.records == nil {
		return nil
	}
	return r.records().damage()
}

// HasIntactLog reports whether the replica's log is known to end with the last command that the
// replica acknowledged.
func (r *Replica) HasIntactLog() bool {
	return r.Origin == Live && r.log != nil && r.log.reader.damage == nil
}

// parseVoters returns the Raft IDs of the voters in an encoded group configuration, or nil if it is
// truncated.
func parseVoters(config []byte) (voters []uint64) {
	r := decoder{b: config}
	r.next(1 + 8)
	r.next(int(r.u32()) * (8 + 16)) // skip the members
	for range r.u32() {
		if voters = append(voters, r.u64()); r.truncated {
			return nil
		}
	}
	return voters
}

// Voters returns the Raft IDs of the group's voters at the end of the replica's log, or nil if they
// are unknown. Non-voting replicas, such as standbys, are not needed for a commit and may lag.
func (r *Replica) Voters() []uint64 {
	voters := slices.Clone(r.voters)
	if len(voters) == 0 {
		return nil
	}
	// Ignore read errors here. They are reported when the log's commands are replayed.
	_ = r.visitEntries(r.Applied, false, func(_ uint64, data []byte) error {
		var change raftpb.ConfChangeV2
		err := proto.Unmarshal(data, &change)
		for _, c := range change.GetChanges() {
			voters = slices.DeleteFunc(voters, func(v uint64) bool { return v == c.GetNodeId() })
			if c.GetType() == raftpb.ConfChangeAddNode {
				voters = append(voters, c.GetNodeId())
			}
		}
		return err
	})
	return voters
}

// initFromLogStart gives the replica an empty base state if its log goes back to the creation of
// the group.
func (r *Replica) initFromLogStart() {
	for _, g := range append(slices.Clone(r.log.earlierRuns), r.log.entryRun) {
		if g.hasStart && g.base == firstIndex {
			r.HasBaseState, r.Applied, r.term = true, g.base, g.term
			return
		}
	}
}

// selectUsableRun discards all log entries except the consecutive run that can be applied to the
// replica's records. A replica without records keeps its log, because the log may be applicable to
// the records of another replica.
func (r *Replica) selectUsableRun() {
	r.lastSeen.term, r.lastSeen.index = r.Last()
	if r.log == nil {
		return
	}
	if r.log.hasStart && r.log.base > r.lastSeen.index {
		r.lastSeen.term, r.lastSeen.index = r.log.term, r.log.base
	}
	if r.allRuns = append(slices.Clone(r.log.earlierRuns), r.log.entryRun); !r.HasBaseState {
		return
	}
	for _, g := range slices.Backward(r.allRuns) {
		if g.continuesFrom(r.Applied, r.term) {
			r.log.entryRun = g
			return
		}
	}
	r.log.entryRun = entryRun{}
}

// LastSeen returns the term and index of the last command that the replica ever received. If this
// position is later than the result of Last, part of the log has been lost.
func (r *Replica) LastSeen() (term, index uint64) { return r.lastSeen.term, r.lastSeen.index }

// firstIndex is the base index of a new group's log.
const firstIndex = 1

// loadStoredReplica adds one group's replica from the database to the given map.
func (db *database) loadStoredReplica(replicas map[uint32]*Replica, encodedGroup, config []byte) {
	applied, err := db.get(append([]byte(appliedPrefix), encodedGroup...))
	if err != nil || len(applied) < 24 {
		return // the replica was still being created
	}
	group := binary.BigEndian.Uint32(encodedGroup)
	r := replicas[group]
	if raftID := binary.LittleEndian.Uint64(config[8:]); r == nil || r.log.raftID != raftID {
		if r != nil && r.HasBaseState && r.log.raftID > raftID {
			return // superseded by a newer replica
		}
		r = &Replica{Group: group, RaftID: raftID}
		replicas[group] = r
	}
	r.HasBaseState, r.Applied, r.term = true, binary.LittleEndian.Uint64(applied[8:]), binary.LittleEndian.Uint64(applied[16:])
	r.voters = parseVoters(config[min(len(config), 24):])
	r.records = func() *database { return db }
	r.prefix = binary.BigEndian.AppendUint64([]byte{rangePrefix}, binary.LittleEndian.Uint64(config))
}

// Last returns the term and index of the last usable command in the replica's records or log.
func (r *Replica) Last() (term, index uint64) {
	term, index = r.term, r.Applied
	if r.log != nil && len(r.log.entries) > 0 {
		last := r.log.entries[len(r.log.entries)-1]
		if last.term > term || last.term == term && last.index > index {
			return last.term, last.index
		}
	}
	return term, index
}

// ContinuesFrom reports whether the log of r can be replayed on top of the records of the base
// replica.
func (r *Replica) ContinuesFrom(base *Replica) bool {
	if r.Applied == base.Applied && r.term == base.term {
		return true
	}
	return r.log != nil && r.log.continuesFrom(base.Applied, base.term)
}

// Get returns the value for key, or nil if the key does not exist.
func (r *Replica) Get(key []byte) ([]byte, error) {
	if r.records == nil {
		return nil, nil
	}
	return r.records().get(slices.Concat(r.prefix, key))
}

// Walk calls visit in key order for each record whose key starts with prefix, and stops at the
// first error. A corrupt value is passed as nil.
func (r *Replica) Walk(prefix []byte, visit func(key, value []byte) error) error {
	if r.records == nil {
		return nil
	}
	db := r.records()
	for record := range db.scan(slices.Concat(r.prefix, prefix)) {
		value, err := db.readValue(record)
		db.recordDamage(db.path, err)
		if err := visit(record.key[len(r.prefix):], value); err != nil {
			return err
		}
	}
	return nil
}

// ForEachShard calls visitBase for each shard on the drive that belongs to the given group. The
// data ID in each Spec is the base ID, without the generation.
func (d *Drive) ForEachShard(group uint32, visitBase func(Spec)) {
	visit := func(s Spec) {
		s.Data = s.Data.Base()
		visitBase(s)
	}
	for data, list := range d.unindexed {
		if data.Group() == group {
			for _, p := range list {
				visit(p.Spec)
			}
		}
	}
	for _, generation := range d.generations {
		d.scanIndex(binary.BigEndian.AppendUint32([]byte(entryPrefix), uint32(generation)<<16|group), func(p shardLocation) {
			if !d.hasUnindexed(p.Spec) {
				visit(p.Spec)
			}
		})
	}
}
