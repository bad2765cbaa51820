package disk

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/meta/history"
)

// See FORMATS.md, "The KV".
const (
	configPrefix  = "rc"
	appliedPrefix = "ra"
	keptPrefix    = "rk"
	forcedPrefix  = "rf"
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
	Live       Origin = iota // the directories badger and raft
	Superseded               // kept in a database after another history replaced it
	SetAside                 // badger.damaged* or raft.damaged*
	Backup
)

// Replica is a drive's copy of a metadata group. It consists of the records that were flushed to
// the database, plus the commands that were logged after the last flush.
type Replica struct {
	Group  uint32
	Origin Origin
	// Drive is the path of the data directory.
	Drive string
	// Path and Taken identify a backup. Kept is set if it is marked as the last good state.
	Path  string
	Taken time.Time
	Kept  bool
	// Lapsed is set by MarkLapsed.
	Lapsed bool
	// HasBaseState is true if the replica has records, or if its log goes back to the creation of
	// the group. Otherwise the replica has only commands.
	HasBaseState bool
	// Applied is the log index of the last command that is reflected in the records.
	Applied uint64
	// RaftID identifies the replica within its group.
	RaftID uint64
	// LacksStartToken is set by the caller if Drive.HasStartToken is false for the current history.
	LacksStartToken bool
	// InForkedTerm is set by MarkForks if the replica ends in a term that has forked. LastChangeMs is then
	// the time of its last change, if known.
	InForkedTerm bool
	LastChangeMs int64

	fork      history.Fork // the reason why a server has kept the replica, if any
	lostFork  bool         // the replica is on the losing side of a fork within one term
	appliedMs int64        // time of the last change in the records, or 0

	voters   []uint64          // Raft IDs of the voters as of Applied, or nil if unknown
	term     uint64            // term of the command at Applied
	records  func() *database  // nil if there are no records
	prefix   []byte            // of the keys in the database
	allRuns  []entryRun        // includes the runs that selectUsableRun discards
	spans    []history.History // the known parts of the replica's history
	forced   map[uint64]bool   // members for which the replica voted; false for placeholders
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
			all = append(all, d.setAsideReplicas(name)...)
		case strings.HasPrefix(name, raftDirName+setAsideSuffix):
			all = append(all, pairReplicas(SetAside, &database{}, d.readRaftLog(name))...)
		}
	}
	all = append(all, d.backupReplicas()...)
	for _, r := range all {
		r.Drive = d.Path
	}
	return all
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
		r := db.loadStoredReplica(config)
		if r == nil {
			continue
		}
		if log := logs[r.Group]; log != nil && log.raftID == r.RaftID && log.belongsTo(&r.spans[0]) {
			r.log = log
			delete(byGroup, r.Group)
		}
		all = append(all, r)
	}
	all = append(all, db.keptReplicas()...)
	if all = slices.AppendSeq(all, maps.Values(byGroup)); db.damage() != nil {
		all = append(all, db.unassignedRanges(all)...)
	}
	for _, r := range all {
		r.Origin = cmp.Or(r.Origin, origin)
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
		from = encodeRange(rangeID + 1)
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

// lineageConfigVersion is the first version of a group configuration that ends with a lineage.
const lineageConfigVersion = 3

// parseConfig returns the Raft IDs of the voters and the lineage in an encoded group configuration.
// A part that is malformed is returned empty.
func parseConfig(config []byte) (voters []uint64, lineage history.Lineage) {
	r := decoder{b: config}
	version, _ := r.u8(), r.u64()
	r.next(int(r.u32()) * (8 + 16)) // skip the members
	for range r.u32() {
		if voters = append(voters, r.u64()); r.truncated {
			return nil, lineage
		}
	}
	for range 3 { // skip the learners, outgoing voters and next learners
		r.next(int(r.u32()) * 8)
	}
	r.u8()
	r.next(int(r.u32()) * 8) // skip the standbys
	if version >= lineageConfigVersion && !r.truncated {
		lineage, _ = history.DecodeLineage(config[r.offset:])
	}
	return voters, lineage
}

// Voters returns the Raft IDs of the group's voters at the end of the replica's log, or nil if they
// are unknown. Non-voting replicas, such as standbys, are not needed for a commit and may lag.
//
// If a release up to 0.5.0 has forced a quorum, the replica's own ID replaces the ID of each member on
// whose behalf it voted.
func (r *Replica) Voters() []uint64 {
	voters, forced := slices.Clone(r.voters), maps.Clone(r.forced)
	if len(voters) == 0 {
		return nil
	}
	// Ignore read errors here. They are reported when the log's commands are replayed.
	_ = r.visitEntries(r.Applied, false, func(_ uint64, data []byte) error {
		var change raftpb.ConfChangeV2
		err := proto.Unmarshal(data, &change)
		if c := change.GetChanges(); len(c) == 2 && forced[c[1].GetNodeId()] { // a placeholder replaces a lost member
			forced[c[0].GetNodeId()] = false
		}
		for _, c := range change.GetChanges() {
			voters = slices.DeleteFunc(voters, func(v uint64) bool { return v == c.GetNodeId() })
			if c.GetType() == raftpb.ConfChangeAddNode {
				voters = append(voters, c.GetNodeId())
			}
		}
		return err
	})
	for i, v := range voters {
		if _, ok := forced[v]; ok {
			voters[i] = r.RaftID
		}
	}
	return voters
}

// initFromLogStart gives the replica an empty base state if its log goes back to the creation of
// the group.
func (r *Replica) initFromLogStart() {
	for _, g := range r.log.runs() {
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
	r.spans = append(r.spans, r.log.spans()...)
	if r.allRuns = r.log.runs(); !r.HasBaseState {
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

// firstIndex and firstTerm identify the base entry of a new group's log.
const firstIndex, firstTerm = 1, 1

// loadStoredReplica returns the replica that has the given configuration record, or nil if the replica
// was still being created.
func (db *database) loadStoredReplica(record row) *Replica {
	group := record.key[len(configPrefix):]
	config, err := db.readValue(record)
	db.recordDamage(db.path, err)
	applied, err := db.get(append([]byte(appliedPrefix), group...))
	if err != nil || len(group) != 4 || len(config) < 24 || len(applied) < 24 {
		return nil
	}
	r := &Replica{Group: binary.BigEndian.Uint32(group), RaftID: binary.LittleEndian.Uint64(config[8:]), forced: map[uint64]bool{}}
	r.setState(history.EntryID{Index: binary.LittleEndian.Uint64(applied[8:]), Term: binary.LittleEndian.Uint64(applied[16:])}, config[24:])
	r.setRange(db, binary.LittleEndian.Uint64(config))
	r.appliedMs = int64((&decoder{b: applied[24:]}).u64())
	forced, _ := db.get(append([]byte(forcedPrefix), group...)) // without it, the replica counts as a minority
	if d := (decoder{b: forced}); d.u64() == r.RaftID {
		for member, lost := d.u64(), d.u8(); !d.truncated; member, lost = d.u64(), d.u8() {
			r.forced[member] = lost == 1
		}
	}
	return r
}

// setState sets the log position and the encoded configuration of the replica's records.
func (r *Replica) setState(applied history.EntryID, config []byte) {
	r.HasBaseState, r.Applied, r.term, r.spans = true, applied.Index, applied.Term, []history.History{{Last: applied}}
	r.voters, r.spans[0].Lineage = parseConfig(config)
}

func (r *Replica) setRange(db *database, rangeID uint64) {
	r.records, r.prefix = func() *database { return db }, encodeRange(rangeID)
}

// encodeRange returns the prefix of the keys in a range.
func encodeRange(rangeID uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{rangePrefix}, rangeID)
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
