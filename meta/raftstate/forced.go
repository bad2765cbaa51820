package raftstate

import (
	"encoding/binary"
	"fmt"

	"holdfast/internal/fields"
	"holdfast/meta/fsm"
	"holdfast/meta/raftgroup"
)

// keyForced is the key prefix of the KV record that lists lost members; see doc.go. Only releases up
// to 0.5.0 write it, after a forced quorum recovery. Raft IDs are never
// reused, so stale entries in the list are harmless.
const keyForced = "rf"

func forcedKey(group uint32) []byte { return binary.BigEndian.AppendUint32([]byte(keyForced), group) }

// loadLostMembers returns the members on whose behalf a replica votes, or nil if there are none.
func loadLostMembers(kv fsm.Reader, group uint32, st *State) (map[uint64]bool, error) {
	record, err := kv.Get(forcedKey(group))
	if err != nil || record == nil {
		return nil, err
	}
	d := fields.Reader{Buf: record}
	if d.Uint64() != st.RaftID { // written by an earlier replica on this drive
		return nil, nil
	}
	members := map[uint64]bool{}
	for d.More() && !d.Bad {
		raftID := d.Uint64()
		if lost := d.Uint8() == 1; !st.Config.WasRemoved(raftID) {
			members[raftID] = lost
		}
	}
	if d.Bad {
		return nil, fmt.Errorf("replica: read forced quorum record of group %d: %w", group, raftgroup.ErrMalformedRecord)
	}
	return members, nil
}
