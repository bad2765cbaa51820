package replica

import (
	"bytes"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/meta/history"
	"holdfast/meta/raftlog"
	"holdfast/meta/raftstate"
	"holdfast/node/drive/log"
)

// Replay does not cache the data of applied entries, but their size must still count toward the
// cost of a rewrite.
func TestReplayedEntriesCountAsPinned(t *testing.T) {
	const entries, size = 3, 100
	var w raftlog.RecordWriter
	w.Reset()
	w.BeginSection(&raftlog.Section{Flags: raftlog.HasBase | raftlog.HasHard, Group: 1, RaftID: 1, Base: history.EntryID{Index: 1, Term: 1}, Hard: raftlog.HardState{Term: 2, Commit: 1 + entries}}, entries)
	for i := range uint64(entries) {
		w.WriteEntry(raftlog.NewEntry(pb.EntryNormal, history.EntryID{Index: 2 + i, Term: 2}, make([]byte, size)))
	}
	rec := raftlog.NewReplayer(map[uint32]*raftstate.State{1: {RaftID: 1, Applied: history.EntryID{Index: 3, Term: 2}}}, 0)
	if err := rec.ReplayRecord(log.Pos{Segment: 1}, raftlog.KindSections, bytes.Join(w.Finish(), nil)); err != nil {
		t.Fatal(err)
	}
	g := rec.Groups[1]
	l := &loop{replicas: map[uint32]*replica{1: {st: &g.Storage, hard: g.Hard}}}
	if _, got := l.pinningReplicas(2); got != entries*size {
		t.Errorf("%d bytes are pinned, want %d", got, entries*size)
	}
}
