package log

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"testing"

	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
)

// closedLog writes one and a half segments, and prepares a third segment as a crash leaves it.
func closedLog(t *testing.T) (cfg Config, path func(uint64) string, records []testRecord) {
	t.Helper()
	cfg = testConfig(vfstest.MemoryDir(t))
	l, _ := open(t, cfg, Pos{})
	for i := range 30 {
		data := randomBytes(uint64(i), 3000)
		records = append(records, testRecord{put(t, l, 1, data), 1, data})
	}
	if err := errors.Join(l.Close(), os.WriteFile(l.files.path(3), make([]byte, cfg.SegmentBytes), 0o600)); err != nil {
		t.Fatal(err)
	}
	return cfg, l.files.path, records
}

func (r testRecord) overlaps(page Pos) bool {
	return r.pos.Segment == page.Segment && r.pos.Offset < page.Offset+pageBytes && page.Offset < r.pos.Offset+RecordSize(len(r.data))
}

func everyPage(yield func(Pos) bool) {
	for i := range 3 * 16 {
		if !yield(Pos{uint64(1 + i/16), int64(i%16) * pageBytes}) {
			return
		}
	}
}

func TestBadSectorFailsOpenOnlyIfItHoldsRecords(t *testing.T) {
	for page := range everyPage {
		healthy, path, want := closedLog(t)
		used := slices.ContainsFunc(want, func(r testRecord) bool { return r.overlaps(page) })
		check := func(op string, err error) {
			if (err != nil) != used || errors.Is(err, vfs.ErrUnreadable) != used || errors.Is(err, ErrCorrupt) {
				t.Fatalf("%s with bad page %s (used: %t): %v", op, page, used, err)
			}
		}
		cfg, fault := healthy, vfstest.BadSector(path(page.Segment), page.Offset)
		disk := vfs.NewFaulty(vfs.OS{}, fault)
		cfg.FS = disk
		l, _, err := tryOpen(cfg, Pos{})
		if check("Open", err); err == nil {
			l.Close()
		}
		disk.SetFaults(nil)
		l, got := open(t, cfg, Pos{})
		wantRecords(t, got, want)
		disk.SetFaults(fault)
		check("Verify", l.Verify(t.Context(), nil))
		l.Close()
	}
}

func TestSalvageSkipsButKeepsUnreadableRecords(t *testing.T) {
	for page := range everyPage {
		cfg, path, want := closedLog(t)
		cfg.FS = vfs.NewFaulty(vfs.OS{}, vfstest.BadSector(path(page.Segment), page.Offset))
		cfg.AllowGaps, cfg.Salvage = true, func(_, _ Pos, _ error) error { return nil }
		l, got := open(t, cfg, Pos{})
		wantRecords(t, got, slices.DeleteFunc(slices.Clone(want), func(r testRecord) bool { return r.overlaps(page) }))
		want = append(want, testRecord{put(t, l, 2, []byte("new")), 2, []byte("new")})
		l.Close()
		cfg.FS = vfs.OS{}
		l, got = open(t, cfg, Pos{})
		wantRecords(t, got, want)
		l.Close()
	}
}

func TestUnreadableWitnessPreventsTruncation(t *testing.T) {
	cfg, path, records := closedLog(t)
	last := records[len(records)-3].pos // the next header is in another page
	b, _ := os.ReadFile(path(2))
	b[last.Offset]++
	os.WriteFile(path(2), b, 0o600)
	cfg.FS = vfs.NewFaulty(vfs.OS{}, func(c vfs.Call) vfs.Fault {
		if c.Op == vfs.OpRead && c.Path == path(2) && c.Off+int64(c.Len) > last.Offset+headerLen {
			if c.Off <= last.Offset && c.Len == pageBytes {
				return vfs.Fault{}
			}
			return vfs.Fault{Err: syscall.EIO}
		}
		return vfs.Fault{}
	})
	if _, _, err := tryOpen(cfg, Pos{}); !errors.Is(err, vfs.ErrUnreadable) {
		t.Fatalf("Open returned %v, want ErrUnreadable", err)
	}
}

// staleCache is a file system on which only direct reads return the stored bytes.
type staleCache struct{ vfs.OS }

func (s staleCache) OpenFile(path string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := s.OS.OpenFile(path, flag&^vfs.Direct, perm)
	if err != nil || flag&vfs.Direct != 0 {
		return f, err
	}
	return zeroedFile{f}, nil
}

type zeroedFile struct{ vfs.File }

func (f zeroedFile) ReadAt(p []byte, off int64) (int, error) {
	defer clear(p)
	return f.File.ReadAt(p, off)
}

func TestCorruptionMustBeConfirmedOnDisk(t *testing.T) {
	cfg, _, want := closedLog(t)
	cfg.FS = staleCache{}
	l, got := open(t, cfg, Pos{})
	defer l.Close()
	wantRecords(t, got, want)
	_, _, err := l.Read(want[3].pos, nil)
	if err := errors.Join(err, l.Verify(t.Context(), nil)); err != nil {
		t.Error(err)
	}
}
