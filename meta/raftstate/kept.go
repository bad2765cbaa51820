package raftstate

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
)

// keyKept is the key prefix of the records of kept replicas; see doc.go.
const keyKept = "rk"

// Kept is the stored record of a replica of another history.
type Kept struct {
	raftgroup.KeptReplica
	RaftID uint64 `json:"raft_id"`
	// Range, Applied and Config describe the state. They are zero if the replica had none.
	Range   uint64          `json:"range,omitempty"`
	Applied history.EntryID `json:"applied,omitzero"`
	Config  []byte          `json:"config,omitempty"`
	// LogRange holds the entries that could not be applied, if any. It also identifies the record.
	LogRange uint64 `json:"log_range"`
	// Fork is set if the replica was stopped because of a fork within one term.
	Fork history.Fork `json:"fork,omitzero"`
}

func (k *Kept) key() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32([]byte(keyKept), k.Group), k.LogRange)
}

// State returns the state record of the kept replica, or nil if it has no state.
func (k *Kept) State() (*State, error) {
	if k.Range == 0 {
		return nil, nil
	}
	config, err := raftgroup.DecodeConfig(k.Config)
	return &State{RaftID: k.RaftID, RangeID: k.Range, Applied: k.Applied, LastChange: k.LastChange, Config: config}, err
}

// Keep stores the unapplied entries in k.LogRange, and then atomically replaces the group's state
// record, if any, with k. It fills in the fields of k that describe the state.
func Keep(kv KV, k *Kept, unapplied []*pb.Entry) error {
	for _, e := range unapplied {
		value := binary.LittleEndian.AppendUint64(nil, e.GetTerm())
		if e.GetType() == pb.EntryNormal {
			value = append(value, e.GetData()...)
		}
		key := binary.BigEndian.AppendUint64(RangePrefix(k.LogRange), e.GetIndex())
		if err := Update(kv, func(txn Txn) error { return txn.Set(key, value) }); err != nil {
			return err
		}
	}
	return Update(kv, func(txn Txn) error {
		st, err := Load(txn, k.Group)
		if err != nil {
			return err
		}
		if st != nil {
			k.Range, k.Applied, k.Config, k.LastChange = st.RangeID, st.Applied, st.Config.Encode(), cmp.Or(k.LastChange, st.LastChange)
		}
		record, err := json.Marshal(k)
		return cmp.Or(err, Delete(txn, k.Group), txn.Set(k.key(), record))
	})
}

// Erase deletes the record of k, which leaves its ranges orphaned.
func (k *Kept) Erase(txn Txn) error { return txn.Delete(k.key()) }

// LoadKept returns all kept replicas.
func LoadKept(txn ReadTxn) (all []Kept, err error) {
	it := txn.Iterate([]byte(keyKept))
	defer it.Close()
	for it.Seek([]byte(keyKept)); it.Valid(); it.Next() {
		var k Kept
		record, err := it.Value()
		if err = cmp.Or(err, json.Unmarshal(record, &k)); err != nil {
			return nil, fmt.Errorf("replica: read the record of a kept replica: %w", err)
		}
		all = append(all, k)
	}
	return all, txn.Err()
}
