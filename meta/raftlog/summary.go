package raftlog

import (
	"errors"
	"fmt"

	"holdfast/internal/fields"
	"holdfast/meta/history"
	"holdfast/node/drive/log"
)

// The log summary avoids a replay at startup. Replaying the raft log recovers the state of each
// replica and the positions of its entries, but can be slow, because the log can grow to gigabytes
// while a member catches up. Each drive's Raft loop therefore summarizes this information when it
// exits. If the drive is closed cleanly, the summary is stored, and is loaded at the next start
// instead of replaying the log. All integers are unsigned varints:
//
//	summary     version = 1 | count × tombstone | count × replica
//	tombstone   group | raft ID | 1 if the replica was lost, otherwise 0
//	replica     group | raft ID | base index | base term | configuration length | configuration
//	            | hard state | count × entry
//	hard state  term | vote | commit | segment and offset of the last record that holds them
//	entry       type | segment | [record offset] | term | data offset in the record | data size
//
// If an entry is in the same record as the previous entry, its segment is 0 and its record offset
// is omitted.
//
// The summary holds the same information as a replay, except for entries that the replica has
// compacted.
const SummaryVersion = 1

// errMalformedSummary indicates an invalid summary. The log is replayed instead, so no data is
// lost.
var errMalformedSummary = errors.New("replica: malformed raft log summary")

// LoadSummary restores the recovery state from a summary, as an alternative to replaying the log.
func (r *Replayer) LoadSummary(summary []byte) error {
	d := fields.Reader{Buf: summary}
	if version := d.Uvarint(); version != SummaryVersion {
		return fmt.Errorf("%w: unsupported version %d", errMalformedSummary, version)
	}
	for range d.Count() {
		r.Tombstones[uint32(d.Uvarint())] = Tombstone{d.Uvarint(), d.Uvarint() == 1}
	}
	for range d.Count() {
		group := uint32(d.Uvarint())
		g := &Replica{RaftID: d.Uvarint()}
		g.Storage.Base, g.Storage.CacheLimit = history.EntryID{Index: d.Uvarint(), Term: d.Uvarint()}, r.cacheLimit
		g.Config = append([]byte(nil), d.Bytes(d.Count())...)
		g.Hard = HardState{d.Uvarint(), d.Uvarint(), d.Uvarint()}
		g.Storage.HardPos = log.Pos{Segment: d.Uvarint(), Offset: int64(d.Uvarint())}
		g.Storage.Refs = make([]EntryRef, d.Count())
		before := log.Pos{}
		for i := range g.Storage.Refs {
			e := &g.Storage.Refs[i]
			e.Type = uint8(d.Uvarint())
			if segment := d.Uvarint(); segment != 0 {
				before = log.Pos{Segment: segment, Offset: int64(d.Uvarint())}
			}
			e.Pos, e.Term, e.Offset, e.Size = before, d.Uvarint(), uint32(d.Uvarint()), uint32(d.Uvarint())
		}
		r.Groups[group] = g
	}
	if d.Bad || d.More() {
		return errMalformedSummary
	}
	return nil
}
