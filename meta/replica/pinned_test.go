package replica

import (
	"bytes"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/node/drive/log"
)

// Replay does not cache the data of applied entries, but their size must still count toward the
// cost of a rewrite.
func TestReplayedEntriesCountAsPinned(t *testing.T) {
	const entries, size = 3, 100
	var w recordWriter
	w.reset()
	w.beginSection(&section{flags: hasBase | hasHard, group: 1, raftID: 1, base: entryID{1, 1}, hard: hardState{term: 2, commit: 1 + entries}}, entries)
	for i := range uint64(entries) {
		w.writeEntry(newEntry(pb.EntryNormal, entryID{2 + i, 2}, make([]byte, size)))
	}
	rec := newRecovery(map[uint32]*kvState{1: {raftID: 1, applied: entryID{3, 2}}}, 0)
	if err := rec.replayRecord(log.Pos{Segment: 1}, kindSections, bytes.Join(w.finish(), nil)); err != nil {
		t.Fatal(err)
	}
	g := rec.groups[1]
	l := &loop{replicas: map[uint32]*replica{1: {st: &g.st, hard: g.hard}}}
	if _, got := l.pinningReplicas(2); got != entries*size {
		t.Errorf("%d bytes are pinned, want %d", got, entries*size)
	}
}
