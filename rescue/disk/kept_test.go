package disk

import (
	"encoding/binary"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/vfs"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftstate"
)

func encodeConfig(ends ...history.EntryID) []byte {
	config := raftgroup.InitialConfig([]id.Drive{{1}})
	config.Lineage.Ends = ends
	return config.Encode()
}

// readKept returns the replicas in a database that has a state in range 1 and a log in range 2.
func readKept(t *testing.T, record, logEntry []byte) []*Replica {
	db := &database{fs: vfs.OS{}, path: filepath.Join(t.TempDir(), "table")}
	if err := os.WriteFile(db.path, encodeTable([]row{
		{key: append(raftstate.RangePrefix(1), "key"...), value: []byte("value")},
		{key: binary.BigEndian.AppendUint64(raftstate.RangePrefix(2), 8), value: logEntry},
		{key: []byte(keptPrefix + "0"), value: record},
	}), 0o600); err != nil {
		t.Fatal(err)
	}
	readTable(db)
	return pairReplicas(Live, db, nil)
}

func sampleKept() (record, logEntry []byte) {
	record, _ = json.Marshal(raftstate.Kept{
		KeptReplica: raftgroup.KeptReplica{Group: 5}, Range: 1, LogRange: 2,
		Applied: history.EntryID{Index: 7, Term: 3}, Config: encodeConfig(history.EntryID{Index: 4, Term: 2}),
	})
	return record, append(binary.LittleEndian.AppendUint64(nil, 3), "command"...)
}

func TestKeptReplicaHasStateAndLog(t *testing.T) {
	record, logEntry := sampleKept()
	r := readKept(t, record, logEntry)[0]
	got, _ := r.Get([]byte("key"))
	err := r.Commands(r.Applied, func(_ uint64, command []byte) error { got = append(got[:len(got):len(got)], command...); return nil })
	if err != nil || string(got) != "valuecommand" || r.Group != 5 || r.Origin != Superseded || r.Tip().Index != 8 || r.HasIntactLog() {
		t.Errorf("read %q from %+v: %v", got, r, err)
	}
}

func FuzzKeptReplica(f *testing.F) {
	record, logEntry := sampleKept()
	f.Add(record, logEntry, encodeConfig(history.EntryID{Index: 4, Term: 2}))
	f.Fuzz(func(t *testing.T, record, logEntry, config []byte) {
		parseConfig(config)
		for _, r := range readKept(t, record, logEntry) {
			r.RelationTo(r)
			_ = r.Commands(0, func(uint64, []byte) error { return nil })
		}
	})
}

func TestLineageDecidesRelationWithoutLogs(t *testing.T) {
	at := func(index, term uint64, ends ...history.EntryID) *Replica {
		r := &Replica{}
		r.setState(history.EntryID{Index: index, Term: term}, encodeConfig(ends...))
		r.selectUsableRun()
		return r
	}
	term, rival := history.NextTerm(2, 1, 7), history.NextTerm(2, 1, 8)
	recovered := at(1<<36, history.NextTerm(term, history.TermsPerGeneration, 0), at(10, 2).Tip(), at(20, term).Tip())
	for r, want := range map[*Replica]Relation{
		at(15, term): Ancestor, at(20, term): Ancestor, at(21, term): Diverged, at(15, rival): Diverged,
		at(10, 2): Ancestor, at(11, 2): Diverged, at(9, 2): Unknown,
	} {
		if got := r.RelationTo(recovered); got != want {
			t.Errorf("the relation of %v is %d, want %d", r.Tip(), got, want)
		}
	}
}
