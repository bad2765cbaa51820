package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/slowtest"
)

func openLog(t *testing.T, cfg Config) *Log {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	cfg.Node = "node1"
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func putEntry(key string) *Entry {
	return &Entry{Trigger: Incoming, Changes: true, User: "arn:aws:iam::1:user/staff/ann", AccessKey: "AKANN", API: &API{Name: "PutObject", Bucket: "photos", Object: key, StatusCode: 200}}
}

func logFiles(t *testing.T, l *Log) []string {
	t.Helper()
	paths, err := listLogFiles(l.cfg.Dir)
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func verifySingleLog(t *testing.T, paths []string) *Report {
	t.Helper()
	r, err := Verify(paths)
	if err != nil || len(r) != 1 {
		t.Fatalf("%d reports, %v", len(r), err)
	}
	return r[0]
}

// Each change must be logged exactly once, across file rotations, concurrent writers and a crash.
func TestEachChangeLoggedOnce(t *testing.T) {
	l := openLog(t, Config{fileBytes: 20_000, TotalBytes: 1 << 30})
	var wg sync.WaitGroup
	const writers, each = 8, 50
	for w := range writers {
		wg.Go(func() {
			for n := range each {
				if err := l.RecordChange(putEntry(fmt.Sprintf("%d/%d", w, n))); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	paths := logFiles(t, l) // The log is still open, as it would be in a crash.
	seen := map[string]int{}
	for _, p := range paths {
		if err := scanLines(p, func(line []byte) bool {
			w, err := parseLine(line)
			if err != nil {
				t.Errorf("%s: %v", line, err)
			}
			if w.API != nil {
				seen[w.API.Object]++
			}
			return true
		}); err != nil {
			t.Fatal(err)
		}
	}
	for key, n := range seen {
		if n != 1 {
			t.Errorf("%s is there %d times", key, n)
		}
	}
	if len(seen) != writers*each || len(paths) < 3 {
		t.Errorf("%d changes in %d files", len(seen), len(paths))
	}
	if r := verifySingleLog(t, paths); len(r.Faults) > 0 || r.Lost > 0 || r.First != 1 {
		t.Errorf("%+v", r)
	}
}

// The start event must also record whether the previous shutdown was clean.
func TestChainContinuesAfterRestart(t *testing.T) {
	dir := t.TempDir()
	for n, want := range []int{0, 0, 1} {
		l := openLog(t, Config{Dir: dir})
		if err := l.RecordChange(putEntry(fmt.Sprint(n))); err != nil {
			t.Fatal(err)
		}
		if n == 1 { // Simulate a crash in the middle of a line.
			f, err := os.OpenFile(logFiles(t, l)[0], os.O_APPEND|os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.WriteString(`{"version":"1","no`); err != nil {
				t.Fatal(err)
			}
			f.Close()
			l.writer.lockedDir.Close() // Release the lock, as process exit would.
			continue
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if r := verifySingleLog(t, logFiles(t, l)); len(r.Faults) > 0 || len(r.Crashes) != want {
			t.Errorf("after start %d: %+v", n, r)
		}
	}
}

// Verify must report each kind of tampering with its position.
func TestVerifyReportsTampering(t *testing.T) {
	l := openLog(t, Config{})
	for n := range 10 {
		if err := l.RecordChange(putEntry(fmt.Sprint("key", n))); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	path := logFiles(t, l)[0]
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	rows := bytes.SplitAfter(text, []byte("\n"))
	for name, c := range map[string]struct {
		rows [][]byte
		want string
	}{
		"as it was":      {rows, ""},
		"a changed name": {slices.Concat(rows[:5], [][]byte{bytes.ReplaceAll(rows[5], []byte("ann"), []byte("bob"))}, rows[6:]), "number 6 was altered"},
		"a missing line": {slices.Concat(rows[:5], rows[6:]), "1 lines are missing before this line (numbers 6 to 6)"},
		"a line again":   {slices.Concat(rows[:7], rows[4:]), ""}, // targets may receive duplicates
		"an old line":    {slices.Concat(rows[:7], [][]byte{bytes.ReplaceAll(rows[4], []byte("ann"), []byte("bob"))}, rows[7:]), "number 5 comes after number 7"},
		"nothing":        {nil, "empty"},
		"other text":     {slices.Concat(rows[:5], [][]byte{[]byte("hello\n")}, rows[5:]), "not a complete audit log line"},
	} {
		other := filepath.Join(t.TempDir(), "copy")
		if err := os.WriteFile(other, bytes.Join(c.rows, nil), 0o600); err != nil {
			t.Fatal(err)
		}
		r := verifySingleLog(t, []string{other})
		if c.want == "" && len(r.Faults) > 0 || c.want != "" && (len(r.Faults) == 0 || !strings.Contains(r.Faults[0].What, c.want) || len(r.Faults) > 2) {
			t.Errorf("%s: %+v, want %q", name, r.Faults, c.want)
		}
	}
}

// A full queue drops lines instead of blocking, and the log records the gap.
func TestDroppedLinesAreCounted(t *testing.T) {
	l := openLog(t, Config{maxQueue: 2000})
	for range 100 {
		l.RecordRead(putEntry(strings.Repeat("x", 500)))
	}
	if err := l.RecordChange(putEntry("last")); err != nil {
		t.Error(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	_, lost, _ := l.Counts()
	if r := verifySingleLog(t, logFiles(t, l)); lost == 0 || r.Lost != lost || len(r.Faults) > 0 {
		t.Errorf("%d were lost, and the log says %+v", lost, r)
	}
}

// A file written by a target interleaves the lines of several nodes.
func TestVerifyInterleavedNodes(t *testing.T) {
	var of [2][][]byte
	for i := range of {
		l := openLog(t, Config{})
		for n := range 20 {
			l.cfg.Node = fmt.Sprint("node", i)
			if err := l.RecordChange(putEntry(fmt.Sprint("key", n))); err != nil {
				t.Fatal(err)
			}
		}
		text, err := os.ReadFile(logFiles(t, l)[0])
		if err != nil {
			t.Fatal(err)
		}
		// Skip the file and start events, which have another node name.
		of[i] = bytes.SplitAfter(text, []byte("\n"))[2:22]
	}
	path := filepath.Join(t.TempDir(), "received")
	check := func(want string, rows ...[][]byte) {
		t.Helper()
		if err := os.WriteFile(path, bytes.Join(slices.Concat(rows...), nil), 0o600); err != nil {
			t.Fatal(err)
		}
		reports, err := Verify([]string{path})
		if err != nil || len(reports) != 2 {
			t.Fatal(len(reports), err)
		}
		if got := fmt.Sprint(reports[0].Faults, reports[1].Faults); !strings.Contains(got, want) || want == "" && got != "[] []" {
			t.Errorf("%s, want %q", got, want)
		}
	}
	check("", of[0][:5], of[1][:9], of[0][5:12], of[1][9:], of[0][10:])
	check("", of[0][:5], of[0], of[1]) // The first lines are duplicated.
	check("1 lines are missing", of[0][:5], of[1][:9], of[0][6:], of[1][9:])
}

// Lines that were queued for a full disk when the process was killed are reported as lost.
func TestQueuedLinesCountedAfterKill(t *testing.T) {
	dir := t.TempDir()
	u, err := openUnwrittenCounter(dir)
	if err == nil {
		err = errors.Join(u.store(10), u.file.Close())
	}
	if err == nil { // The next process also cannot write, and is also killed.
		u, err = openUnwrittenCounter(dir)
	}
	if err == nil {
		err = errors.Join(u.store(20), u.file.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // The loss must be reported only once.
		l := openLog(t, Config{Dir: dir})
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if r := verifySingleLog(t, logFiles(t, l)); r.Lost != 30 || len(r.Faults) > 0 {
			t.Errorf("%+v", r)
		}
	}
}

func TestOldFilesAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, Config{fileBytes: 10_000, TotalBytes: 50_000})
		for n := range 300 {
			must(t, l.RecordChange(putEntry(fmt.Sprint(n))))
		}
		synctest.Wait() // files are deleted in the background
		if total := diskUsage(t, l.cfg.Dir); total > 50_000 || total < 20_000 {
			t.Errorf("the files have %d bytes", total)
		}
		if r := verifySingleLog(t, logFiles(t, l)); len(r.Faults) > 0 || r.First == 1 {
			t.Errorf("%+v", r)
		}
	})
}

func TestSearchReturnsNewestFirst(t *testing.T) {
	l := openLog(t, Config{fileBytes: 5000, TotalBytes: 1 << 30})
	for n := range 100 {
		e := putEntry(fmt.Sprintf("a<b/%02d", n))
		if n%10 == 0 {
			e.API.Name, e.Changes = "GetObject", false
		}
		if err := l.RecordChange(e); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		Filter
		first, count int
		more         bool
	}{
		"all":           {Filter{Bucket: "photos"}, 99, 100, false},
		"some":          {Filter{Limit: 5}, 99, 5, true},
		"a folder":      {Filter{Key: "a<b/3"}, 39, 10, false},
		"one key":       {Filter{Key: "a<b/3", Whole: true}, -1, 0, false},
		"an operation":  {Filter{Operation: "getobject"}, 90, 10, false},
		"changes":       {Filter{Changes: true}, 99, 90, false},
		"a user":        {Filter{User: "ann"}, 99, 100, false},
		"by access key": {Filter{User: "AKANN", Limit: 1000}, 99, 100, false},
		"nobody":        {Filter{User: "nn"}, -1, 0, false},
		"later":         {Filter{Since: time.Now().Add(time.Hour)}, -1, 0, false},
		"before":        {Filter{Until: time.Now().Add(-time.Hour)}, -1, 0, false},
	} {
		found, err := l.Search(c.Filter)
		if err != nil || len(found.Lines) != c.count || found.More != c.more || found.Begins.IsZero() {
			t.Errorf("%s: %d lines, more: %v, from %v, %v", name, len(found.Lines), found.More, found.Begins, err)
			continue
		}
		var e Entry
		if c.count > 0 && (json.Unmarshal(found.Lines[0], &e) != nil || e.API.Object != fmt.Sprintf("a<b/%02d", c.first)) {
			t.Errorf("%s: the first is %s", name, found.Lines[0])
		}
	}
}

// Sequence numbers restart at 1 after the files are deleted, and the target must still get the new
// lines.
func TestShipAfterFilesDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for life := range 2 {
			l := openLog(t, Config{Dir: dir})
			for n := range 20 - 10*life {
				l.RecordRead(putEntry(fmt.Sprint(life, n)))
			}
			time.Sleep(time.Second)
			got := 0
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			l.Ship(ctx, "siem", func(_ context.Context, lines [][]byte) (int, error) {
				got += len(lines)
				return len(lines), nil
			})
			stop()
			if want := 20 - 10*life + 2; got != want { // plus the file and start events
				t.Errorf("life %d: %d lines arrived, want %d", life, got, want)
			}
			if err := l.Close(); err != nil {
				t.Error(err)
			}
			for _, p := range logFiles(t, l) {
				if err := os.Remove(p); err != nil {
					t.Error(err)
				}
			}
		}
	})
}

func TestOpenLocksDirectory(t *testing.T) {
	l := openLog(t, Config{})
	if other, err := Open(Config{Dir: l.cfg.Dir, Node: "node2", Required: true}); err == nil {
		t.Error("a second log was opened")
		_ = other.Close()
	}
}

func TestRequiredLogRejectsUnwrittenChange(t *testing.T) {
	slowtest.Integration(t)
	l := openLog(t, Config{Required: true})
	if err := l.RecordChange(putEntry("before")); err != nil || l.RejectsChanges() {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil { // Closing the file makes the next write fail.
		t.Fatal(err)
	}
	if err := l.RecordChange(putEntry("after")); err == nil {
		t.Error("an unlogged change was accepted")
	}
}

// Lines must arrive in order despite intermittent failures, restarts and deleted files.
func TestShipDeliversInOrder(t *testing.T) {
	slowtest.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		l := openLog(t, Config{Dir: dir, fileBytes: 20_000, TotalBytes: 1 << 30})
		var got []uint64
		turn := 0
		receive := func(_ context.Context, lines [][]byte) (int, error) {
			if turn++; turn%3 == 0 {
				return 0, errors.New("not now")
			}
			some := lines[:(len(lines)+1)/2]
			for _, line := range some {
				w, err := parseLine(line)
				if err != nil {
					t.Error(err)
				}
				got = append(got, w.Seq)
			}
			return len(some), nil
		}
		ship := func() {
			ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
			defer stop()
			l.Ship(ctx, "siem", receive)
		}
		for n := range 300 {
			l.RecordRead(putEntry(fmt.Sprint(n)))
		}
		time.Sleep(time.Second)
		ship()
		for n := range 300 {
			l.RecordRead(putEntry(fmt.Sprint("later", n)))
			time.Sleep(time.Second)
		}
		ship()
		if len(got) < 600 || got[0] != 1 {
			t.Errorf("%d lines arrived", len(got))
		}
		for i, seq := range got {
			if seq != uint64(i)+1 {
				t.Fatalf("line %d came after %d", seq, i)
			}
		}
		for n := range 300 {
			l.RecordRead(putEntry(fmt.Sprint("deleted", n)))
			time.Sleep(time.Second)
		}
		paths := logFiles(t, l)
		for _, p := range paths[:len(paths)-1] {
			if err := os.Remove(p); err != nil {
				t.Fatal(err)
			}
		}
		before := len(got)
		ship()
		_, _, unsent := l.Counts()
		if gap := got[before] - got[before-1] - 1; gap == 0 || unsent != gap {
			t.Errorf("%d lines were gone, and %d were counted", gap, unsent)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
}

func BenchmarkChanged(b *testing.B) {
	l, err := Open(Config{Dir: b.TempDir(), Node: "node1"})
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	b.ReportAllocs()
	b.RunParallel(func(p *testing.PB) {
		for p.Next() {
			_ = l.RecordChange(putEntry("a/b/c/0001"))
		}
	})
}
