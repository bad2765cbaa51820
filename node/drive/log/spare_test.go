package log

import (
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/vfs"
)

// A power failure during a rename can leave the file under both names.
func TestSegmentLinkedAsSpareIsNotOverwritten(t *testing.T) {
	cfg := memConfig(vfs.OS{})
	cfg.Dir = t.TempDir()
	l, _ := open(t, cfg, Pos{})
	var want []testRecord
	write := func(n int) {
		for range n {
			data := randomBytes(uint64(len(want)), 900)
			want = append(want, testRecord{put(t, l, 1, data), 1, data})
		}
	}
	write(8)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	first := want[0].pos.Segment
	if last := want[len(want)-1].pos.Segment; last < first+1 {
		t.Fatalf("the test needs more than one segment")
	}
	if err := os.Link(filepath.Join(cfg.Dir, filepath.Base((&segmentSet{}).path(first))), filepath.Join(cfg.Dir, sparePrefix+"000001")); err != nil {
		t.Fatal(err)
	}
	l, got := open(t, cfg, Pos{})
	wantRecords(t, got, want)
	write(12) // needs new segments
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l, got = open(t, cfg, Pos{})
	defer l.Close()
	wantRecords(t, got, want)
}
