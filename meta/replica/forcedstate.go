package replica

import (
	"encoding/binary"
	"maps"
	"slices"

	"holdfast/meta/raftstate"
)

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
	if err := txn.Set(raftstate.ForcedKey(j.r.group), j.forced); err != nil {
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
