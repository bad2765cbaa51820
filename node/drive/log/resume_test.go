package log

import (
	"errors"
	"testing"

	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/vfs"
)

// Resume must read very little, and new records must follow the existing ones.
func TestResumeContinuesAtTail(t *testing.T) {
	slowtest.Integration(t)
	read := 0
	faulty := vfs.NewFaulty(vfs.OS{}, nil)
	cfg := testConfig(t.TempDir())
	cfg.FS = faulty
	l, _ := open(t, cfg, Pos{})
	var want []testRecord
	add := func(n int) {
		for i := range n {
			data := randomBytes(uint64(len(want)), 100+i%900)
			want = append(want, testRecord{put(t, l, 3, data), 3, data})
		}
	}
	add(300) // several segments
	for range 3 {
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		end, ok := l.Tail()
		if !ok {
			t.Fatal("a log that was closed has no tail")
		}
		faulty.SetFaults(func(c vfs.Call) vfs.Fault {
			if c.Op == vfs.OpRead {
				read += c.Len
			}
			return vfs.Fault{}
		})
		var err error
		if l, err = Resume(cfg, end); err != nil {
			t.Fatal(err)
		}
		faulty.SetFaults(nil)
		if read > 3*int(cfg.SegmentBytes) {
			t.Errorf("it has read %d bytes", read)
		}
		read = 0
		if got, payload, err := l.Read(want[0].pos, nil); err != nil || got != 3 || string(payload) != string(want[0].data) {
			t.Errorf("the first record cannot be read: %v", err)
		}
		add(40)
	}
	l.Close()
	l, got := open(t, cfg, Pos{})
	defer l.Close()
	wantRecords(t, got, want)
}

// An older release may have modified the log in the meantime.
func TestResumeDetectsChangedLog(t *testing.T) {
	for name, change := range map[string]func(l *Log){
		"nothing":            func(*Log) {},
		"a record":           func(l *Log) { put(t, l, 3, []byte("x")) },
		"a segment":          func(l *Log) { put(t, l, 3, make([]byte, 70<<10)); put(t, l, 3, make([]byte, 70<<10)) },
		"a segment was lost": nil,
	} {
		cfg := testConfig(t.TempDir())
		l, _ := open(t, cfg, Pos{})
		for range 3 {
			put(t, l, 3, make([]byte, 50<<10))
		}
		l.Close()
		end, ok := l.Tail()
		if !ok {
			t.Fatal("a log that was closed has no tail")
		}
		if change != nil {
			l, _ = open(t, cfg, Pos{})
			change(l)
			l.Close()
		} else if err := cfg.FS.Remove(l.files.path(2)); err != nil {
			t.Fatal(err)
		}
		l, err := Resume(cfg, end)
		if want := name != "nothing"; errors.Is(err, ErrTailMismatch) != want || (err != nil) != want {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil {
			l.Close()
		}
	}
}
