package disk

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"holdfast/meta/history"
)

// keptRecord describes a replica that a server has stopped because it belongs to another history.
// See FORMATS.md, "The KV".
type keptRecord struct {
	Group    uint32          `json:"group"`
	RaftID   uint64          `json:"raft_id"`
	Range    uint64          `json:"range"`
	Applied  history.EntryID `json:"applied"`
	Config   []byte          `json:"config"`
	LogRange uint64          `json:"log_range"`
	Fork     history.Fork    `json:"fork"`
}

// keptReplicas returns the kept replicas in the database.
func (db *database) keptReplicas() (all []*Replica) {
	for record := range db.scan([]byte(keptPrefix)) {
		var k keptRecord
		value, err := db.readValue(record)
		if err = cmp.Or(err, json.Unmarshal(value, &k)); err != nil {
			db.recordDamage(db.path, fmt.Errorf("cannot read the record of a kept replica: %w", err))
			continue
		}
		r := &Replica{Group: k.Group, Origin: Superseded, RaftID: k.RaftID, log: db.readKeptLog(k.LogRange), fork: k.Fork}
		if r.initFromLogStart(); k.Range != 0 {
			r.setState(k.Applied, k.Config)
			r.setRange(db, k.Range)
		}
		all = append(all, r)
	}
	return all
}

// readKeptLog returns the log of a kept replica, whose entries are records in a range.
func (db *database) readKeptLog(rangeID uint64) *raftLog {
	const termSize = 8
	log := &raftLog{}
	for record := range db.scan(encodeRange(rangeID)) {
		value, err := db.readValue(record)
		if len(record.key) != rangeLen+8 || len(value) < termSize {
			db.recordDamage(db.path, cmp.Or(err, errors.New("corrupt log entry of a kept replica")))
			continue
		}
		index := binary.BigEndian.Uint64(record.key[rangeLen:])
		if index == firstIndex+1 {
			log.setBase(firstIndex, firstTerm)
		}
		log.add(entry{
			index: index, term: binary.LittleEndian.Uint64(value), command: true,
			length: uint32(len(value) - termSize), checksum: commandChecksum(value[termSize:]),
			load: func() ([]byte, error) {
				value, err := db.get(binary.BigEndian.AppendUint64(encodeRange(rangeID), index))
				if len(value) < termSize {
					return nil, cmp.Or(err, errDamagedBlock)
				}
				return value[termSize:], nil
			},
		})
	}
	return log
}
