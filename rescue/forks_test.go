//go:build integration

package rescue

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/zeebo/xxh3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/meta"
	"holdfast/meta/backup"
	"holdfast/meta/history"
	"holdfast/meta/raftlog"
	"holdfast/meta/raftstate"
	"holdfast/meta/store"
	"holdfast/node/drive"
	"holdfast/node/drive/log"
	"holdfast/proto/metapb"
	"holdfast/rescue/disk"
	"holdfast/seal"
)

// forkSide describes the Raft logs of a drive after a fork within one term. The fork follows index
// forkIndex, and the other indexes are relative to it.
type forkSide struct {
	base, last uint64
	clockMs    int64 // time of the commands, which also distinguishes the sides
}

// writeBackup stores the group's records as a backup from before the fork.
func (s forkSide) writeBackup(t *testing.T, dir string, txn raftstate.Txn, st *raftstate.State, group uint32) {
	identity, err := disk.ReadIdentity(dir)
	check(t, err)
	h := backup.Header{Cluster: identity.Cluster, Group: group, Time: time.UnixMilli(1000), Index: forkIndex, Term: s.entry(0).Term, Config: st.Config.Encode()}
	prefix := raftstate.RangePrefix(st.RangeID)
	it := txn.Iterate(prefix)
	defer it.Close()
	it.Seek(prefix)
	var w raftstate.ChunkWriter
	var file bytes.Buffer
	check(t, backup.Encode(&file, h, func() ([]byte, error) { return w.Next(it, txn, 1<<20) }))
	requireNoError(t, os.MkdirAll(filepath.Join(dir, backup.DirName), 0o700), os.WriteFile(backup.Path(dir, h), file.Bytes(), 0o600))
}

const forkIndex = 1000

func (s forkSide) entry(i uint64) history.EntryID {
	return history.EntryID{Index: forkIndex + i, Term: history.NextTerm(2, 1000, 7)}
}

func (s forkSide) command(i uint64) []byte {
	b, _ := proto.Marshal(&metapb.Command{NowMs: s.clockMs + int64(i)})
	return b
}

// write returns a copy of the drive in which all groups have the position and the log of s. If kept
// is not nil, the replicas are quarantined, and the drive has a backup.
func (s forkSide) write(t *testing.T, from *driveCopy, kept *raftstate.Kept) string {
	dir := vfstest.MemoryDir(t)
	check(t, os.CopyFS(dir, os.DirFS(from.dir)))
	d, err := drive.Open(t.Context(), drive.Config{Path: dir})
	check(t, err)
	raftLog, err := d.OpenRaftLog(func(log.Pos, uint8, []byte) error { return nil })
	check(t, err)
	kv := store.New(d.KV(), d.FlushedVersion)
	var w raftlog.RecordWriter
	for group := range uint32(meta.DefaultGroups + 1) {
		var st *raftstate.State
		check(t, raftstate.Update(kv, func(txn raftstate.Txn) error {
			st, err = raftstate.Load(txn, group)
			check(t, err)
			if kept != nil {
				s.writeBackup(t, dir, txn, st, group)
			}
			return raftstate.SaveApplied(txn, group, st.RaftID, s.entry(s.last), time.UnixMilli(s.clockMs+int64(s.last)))
		}))
		if kept != nil {
			kept.Group, kept.RaftID, kept.LogRange = group, st.RaftID, 1<<40+uint64(group)
			check(t, raftstate.Keep(kv, kept, nil))
			raftlog.Tombstone{RaftID: st.RaftID}.Write(&w, group)
			continue
		}
		w.BeginSection(&raftlog.Section{Flags: raftlog.HasBase, Group: group, RaftID: st.RaftID, Base: s.entry(s.base)}, int(s.last-s.base))
		for i := s.base + 1; i <= s.last; i++ {
			w.WriteEntry(raftlog.NewEntry(pb.EntryNormal, s.entry(i), s.command(i)))
		}
	}
	written := make(chan error, 1)
	raftLog.Append(raftlog.KindSections, w.Finish(), func(_ log.Pos, err error) { written <- err })
	requireNoError(t, <-written, raftLog.Close(), d.Close())
	return dir
}

// The losing side has a quarantined replica, and an offline replica that no server has judged.
func TestForkWithinTermIsSavedSeparately(t *testing.T) {
	t.Parallel()
	f, random := servertest.New(t, 1, erasure.Scheme{K: 1}), rand.New(rand.NewPCG(1, 0))
	root := (&driveCopy{objects: map[string]string{}}).fork(t, f, random, "shared")
	winner, quarantined := root.fork(t, f, random, "shared"), root.fork(t, f, random, "shared")
	offline := quarantined.fork(t, f, random, "shared")
	run := func(t *testing.T, drives ...string) (*Report, string) {
		dir := vfstest.MemoryDir(t)
		return runInFolder(t, Config{Drives: drives, Secret: f.Config.Secret, CustomerKeys: []*seal.CustomerKey{customerKey(t)}}, dir), dir
	}
	const early, late = 1e12, 2e12
	for name, c := range map[string]struct {
		winner, offline forkSide
		withoutKept     bool
		withoutTokens   bool
	}{
		"loser has the longer log and the later clock": {winner: forkSide{0, 10, early}, offline: forkSide{0, 20, late}},
		"winner has truncated its log":                 {winner: forkSide{30, 30, early}, offline: forkSide{0, 20, late}},
		"loser has truncated the reported entry":       {winner: forkSide{0, 10, early}, offline: forkSide{5, 20, late}},
		"both have truncated their logs":               {winner: forkSide{10, 10, late}, offline: forkSide{20, 20, early}},
		"only the start tokens show the fork":          {winner: forkSide{30, 30, late}, offline: forkSide{0, 20, early}, withoutKept: true},
		"only the quarantine shows the fork":           {winner: forkSide{30, 30, early}, offline: forkSide{0, 20, late}, withoutTokens: true},
		"only the logs show the fork":                  {winner: forkSide{0, 10, late}, offline: forkSide{0, 20, early}, withoutKept: true},
	} {
		t.Run(name, func(t *testing.T) {
			drives := []string{c.offline.write(t, offline, nil), c.winner.write(t, winner, nil)}
			if !c.withoutKept {
				kept := &raftstate.Kept{Fork: history.Fork{Entry: c.winner.entry(2), Checksum: uint32(xxh3.Hash(c.winner.command(2)))}}
				drives = append(drives, forkSide{last: 3, clockMs: c.offline.clockMs}.write(t, quarantined, kept))
			}
			for _, dir := range drives {
				if c.withoutTokens {
					check(t, os.Remove(filepath.Join(dir, "start.json")))
				}
			}
			report, dir := run(t, drives...)
			if !slices.Equal(readCurrentFiles(t, dir), slices.Sorted(maps.Values(winner.objects))) || report.IsComplete() {
				t.Errorf("the winner is not current, or the fork is not reported: %+v", report.States)
			}
			saved := readCurrentFiles(t, dir, dir+"/_rescue/histories/*")
			for key, content := range offline.objects {
				if !slices.Contains(saved, content) {
					t.Errorf("%s of the offline drive was not saved", key)
				}
			}
			if c.offline.base == 0 && !c.withoutKept {
				if report, _ := run(t, drives[0], drives[2]); len(report.SupersededGroups) == 0 || report.IsComplete() {
					t.Error("the losing side alone is not reported as superseded")
				}
			}
		})
	}
}
