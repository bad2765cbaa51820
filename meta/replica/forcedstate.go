package replica

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"holdfast/internal/fields"
	"holdfast/meta/fsm"
)

// keyForced is the key prefix of the KV record that lists lost members; see doc.go. After a forced
// quorum recovery, the surviving replica votes on behalf of these members. Raft IDs are never
// reused, so stale entries in the list are harmless.
const keyForced = "rf"

func forcedKey(group uint32) []byte { return binary.BigEndian.AppendUint32([]byte(keyForced), group) }

// saveLostMembers queues a write of r.lostMembers after the entries that are already waiting to be
// applied. If the flushed channel is not nil, it receives the result once the record is durable.
func (l *loop) saveLostMembers(r *replica, flushed chan<- error) {
	record := binary.LittleEndian.AppendUint64(nil, r.id)
	for _, raftID := range slices.Sorted(maps.Keys(r.lostMembers)) {
		var lost byte
		if r.lostMembers[raftID] {
			lost = 1
		}
		record = append(binary.LittleEndian.AppendUint64(record, raftID), lost)
	}
	l.applyNow(applyJob{r: r, forced: record, flushed: flushed})
}

func (a *applier) storeLostMembers(j *applyJob) error {
	txn := a.kv.Begin(true)
	defer txn.Discard()
	if err := txn.Set(forcedKey(j.r.group), j.forced); err != nil {
		return err
	}
	if err := txn.Commit(); err != nil {
		return err
	}
	if flushed := j.flushed; flushed != nil {
		a.l.flushKV(func(err error) { flushed <- err })
	}
	return nil
}

// loadLostMembers returns the members on whose behalf a replica votes, or nil if there are none.
func loadLostMembers(kv fsm.Reader, group uint32, st *kvState) (map[uint64]bool, error) {
	record, err := kv.Get(forcedKey(group))
	if err != nil || record == nil {
		return nil, err
	}
	d := fields.Reader{Buf: record}
	if d.Uint64() != st.raftID { // written by an earlier replica on this drive
		return nil, nil
	}
	members := map[uint64]bool{}
	for d.More() && !d.Bad {
		raftID := d.Uint64()
		if lost := d.Uint8() == 1; !st.config.wasRemoved(raftID) {
			members[raftID] = lost
		}
	}
	if d.Bad {
		return nil, fmt.Errorf("replica: read forced quorum record of group %d: %w", group, errMalformedRecord)
	}
	return members, nil
}
