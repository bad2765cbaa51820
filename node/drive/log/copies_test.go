package log

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"holdfast/internal/vfs"
)

// logMoments returns the records of a log that keeps three segments, and its files after each record.
func logMoments(t *testing.T) (records []testRecord, moments []map[string][]byte) {
	m := vfs.NewMem()
	for i := range 30 {
		l, _ := open(t, memConfig(m), Pos{})
		data := randomBytes(uint64(i), 1000)
		p := put(t, l, 7, data)
		if err := errors.Join(l.RemoveBefore(max(p.Segment, 2)-2), l.Close()); err != nil {
			t.Fatal(err)
		}
		records, moments = append(records, testRecord{p, 7, data}), append(moments, readLogFiles(t, m))
	}
	return records, moments
}

func replayAll(t *testing.T, fs vfs.FS) []testRecord {
	t.Helper()
	l, got := open(t, memConfig(fs), Pos{})
	l.Close()
	return got
}

func segmentName(id uint64) string { return fmt.Sprintf("%06d.log", id) }

func TestLeftoverSegmentsAreIgnored(t *testing.T) {
	records, moments := logMoments(t)
	last := moments[len(moments)-1]
	for _, earlier := range moments {
		maps.Copy(earlier, last)
		wantRecords(t, replayAll(t, newMemFS(t, earlier)), replayAll(t, newMemFS(t, last)))
	}
	delete(last, segmentName(records[len(records)-1].pos.Segment-1))
	if _, _, err := tryOpen(memConfig(newMemFS(t, last)), Pos{}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a lost segment gave %v", err)
	}
}

func TestSegmentsOfReplacedLogAreIgnored(t *testing.T) {
	_, files := writeSampleLog(t, 3000, 3000, 3000, 3000, 3000)
	m := newMemFS(t, files)
	cfg := memConfig(m)
	cfg.Dir = "/new"
	if err := CreateSuccessor(cfg, "/log"); err != nil {
		t.Fatal(err)
	}
	l, _ := open(t, cfg, Pos{})
	want := testRecord{put(t, l, 7, []byte("new")), 7, []byte("new")}
	l.Close()
	for _, name := range []string{firstName, segmentName(want.pos.Segment)} {
		files[name], _ = vfs.ReadFile(m, "/new/"+name, 1<<20)
	}
	wantRecords(t, replayAll(t, newMemFS(t, files)), []testRecord{want})
}

// The active segment, or only its first half, is copied at one moment, and the rest at a later one.
func TestRepairCopyKeepsRecordsThatPrecedeTheCopy(t *testing.T) {
	records, moments := logMoments(t)
	for i := range len(moments) - 4 {
		for _, early := range []int{2048, 4096} {
			active, later := records[i].pos.Segment, moments[i+4]
			files := maps.Clone(moments[i/2]) // an earlier copy
			maps.Copy(files, moments[i])
			name, next := segmentName(active), segmentName(active+1)
			files[name], files[next], files[firstName] = slices.Concat(files[name][:early], later[name][early:]), later[next], later[firstName]
			m := newMemFS(t, files)
			if err := RepairCopy(memConfig(m)); err != nil {
				t.Fatalf("moment %d: %v", i, err)
			}
			got, needed := replayAll(t, m), replayAll(t, newMemFS(t, moments[i]))
			from := slices.IndexFunc(records, func(r testRecord) bool { return r.pos == got[0].pos })
			if wantRecords(t, got, records[from:from+len(got)]); needed[0].pos.Less(got[0].pos) || from+len(got) <= i {
				t.Errorf("moment %d: got only records %d to %d", i, from, from+len(got)-1)
			}
		}
	}
}

// All current segments vanished during the copy, so the remaining ones can lack older records.
func TestRepairCopyRejectsOnlyLeftoverSegments(t *testing.T) {
	_, moments := logMoments(t)
	moments[2][firstName] = moments[len(moments)-1][firstName]
	if err := RepairCopy(memConfig(newMemFS(t, moments[2]))); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}
