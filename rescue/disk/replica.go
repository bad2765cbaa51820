package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// See FORMATS.md, "The KV".
const (
	configPrefix   = "rc"
	appliedPrefix  = "ra"
	piecePrefix    = "rp"
	rangePrefix    = 'g'
	rangeLen       = 9
	splitValueMeta = 1 // Badger user meta byte of a value that is stored in pieces
	pieceBytes     = 768 << 10
)

// Replica is a drive's copy of a metadata group. It consists of the records that were flushed to
// the database, plus the commands that were logged after the last flush.
type Replica struct {
	Drive *Drive
	Group uint32
	// HasBaseState is true if the replica has records, or if its log goes back to the creation of
	// the group. Otherwise the replica has only commands.
	HasBaseState bool
	// Applied is the log index of the last command that is reflected in the records.
	Applied uint64
	// RaftID identifies the replica within its group.
	RaftID uint64

	voters   []uint64 // Raft IDs of the voters as of Applied, or nil if unknown
	term     uint64   // term of the command at Applied
	prefix   []byte   // nil if there are no records
	log      *raftLog
	lastSeen struct{ term, index uint64 } // the last command seen, even if it follows a gap
}

// Replicas returns the replicas on the drive, keyed by group.
func (d *Drive) Replicas() map[uint32]*Replica {
	logs, err := d.readRaftLog()
	if err != nil {
		d.Corruption = errors.Join(d.Corruption, err)
	}
	all := map[uint32]*Replica{}
	for group, log := range logs {
		all[group] = &Replica{Drive: d, Group: group, log: log, RaftID: log.raftID, voters: log.voters}
		all[group].initFromLogStart()
	}
	d.loadStoredReplicas(all)
	for _, r := range all {
		r.selectUsableRun()
	}
	return all
}

// loadStoredReplicas adds the replicas that have records in the database to the given map.
func (d *Drive) loadStoredReplicas(replicas map[uint32]*Replica) {
	if d.txn == nil {
		return
	}
	it := d.txn.NewIterator(badger.IteratorOptions{Prefix: []byte(configPrefix), PrefetchValues: true, PrefetchSize: 100})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		key := it.Item().KeyCopy(nil)
		config, err := it.Item().ValueCopy(nil)
		if err == nil && len(key) == len(configPrefix)+4 && len(config) >= 16 {
			d.loadStoredReplica(replicas, key[len(configPrefix):], config)
		}
	}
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
	if r.log == nil || !r.HasBaseState {
		return
	}
	for _, g := range slices.Backward(append(slices.Clone(r.log.earlierRuns), r.log.entryRun)) {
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
func (d *Drive) loadStoredReplica(replicas map[uint32]*Replica, encodedGroup, config []byte) {
	applied, err := d.get(append([]byte(appliedPrefix), encodedGroup...))
	if err != nil || len(applied) != 24 {
		return // the replica was still being created
	}
	group := binary.BigEndian.Uint32(encodedGroup)
	r := replicas[group]
	if raftID := binary.LittleEndian.Uint64(config[8:]); r == nil || r.log.raftID != raftID {
		if r != nil && r.HasBaseState && r.log.raftID > raftID {
			return // superseded by a newer replica
		}
		r = &Replica{Drive: d, Group: group, RaftID: raftID}
		replicas[group] = r
	}
	r.HasBaseState, r.Applied, r.term = true, binary.LittleEndian.Uint64(applied[8:]), binary.LittleEndian.Uint64(applied[16:])
	r.voters = parseVoters(config[min(len(config), 24):])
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

func (d *Drive) get(key []byte) ([]byte, error) {
	item, err := d.txn.Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return d.readValue(item)
}

// readValue returns the value of item, reassembling it if it was stored in pieces.
func (d *Drive) readValue(item *badger.Item) ([]byte, error) {
	v, err := item.ValueCopy(nil)
	if err != nil || item.UserMeta() != splitValueMeta {
		return v, err
	}
	if len(v) != 4 {
		return nil, errors.New("corrupt header in a split database value")
	}
	length := int(binary.LittleEndian.Uint32(v))
	whole := make([]byte, 0, min(length, 64*pieceBytes))
	for n := uint16(0); len(whole) < length; n++ {
		piece, err := d.get(binary.BigEndian.AppendUint16(append([]byte(piecePrefix), item.Key()...), n))
		if err != nil || len(piece) == 0 {
			return nil, errors.Join(errors.New("missing or corrupt chunk in a split database value"), err)
		}
		whole = append(whole, piece...)
	}
	return whole, nil
}

// Get returns the value for key, or nil if the key does not exist.
func (r *Replica) Get(key []byte) ([]byte, error) {
	if r.prefix == nil {
		return nil, nil
	}
	return r.Drive.get(slices.Concat(r.prefix, key))
}

// Walk calls visit in key order for each record whose key starts with prefix, and stops at the
// first error. A corrupt value is passed as nil.
func (r *Replica) Walk(prefix []byte, visit func(key, value []byte) error) error {
	if r.prefix == nil {
		return nil
	}
	it := r.Drive.txn.NewIterator(badger.IteratorOptions{Prefix: slices.Concat(r.prefix, prefix), PrefetchValues: true, PrefetchSize: 100})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		value, err := r.Drive.readValue(it.Item())
		if err != nil {
			value = nil
		}
		if err := visit(bytes.Clone(it.Item().Key()[rangeLen:]), value); err != nil {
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
