package audit

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// modifiedEntry returns the entry of a successful upload, modified by edit.
func modifiedEntry(edit func(e *Entry)) *Entry {
	e := putEntry("noise")
	edit(e)
	return e
}

func readEntry() *Entry {
	return modifiedEntry(func(e *Entry) { e.Changes, e.API.Name = false, "GetObject" })
}

// flood logs n entries, 20 per simulated hour. It must run in a synctest bubble.
func flood(l *Log, n int, entry func() *Entry) {
	for i := range n {
		if l.RecordRead(entry()); i%20 == 19 {
			time.Sleep(time.Hour)
		}
	}
	time.Sleep(time.Hour)
}

func search(t *testing.T, l *Log, f Filter) SearchResult {
	t.Helper()
	found, err := l.Search(f)
	must(t, err)
	return found
}

func diskUsage(t *testing.T, dir string) (total int64) {
	t.Helper()
	must(t, filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			total += info.Size()
		}
		return err
	}))
	return total
}

func TestFloodCannotEvictChanges(t *testing.T) {
	for name, edit := range map[string]func(e *Entry){
		"reads":            func(e *Entry) { e.Changes = false },
		"denied":           func(e *Entry) { e.API.StatusCode = 403 },
		"not implemented":  func(e *Entry) { e.API.StatusCode = 501 },
		"anonymous upload": func(e *Entry) { e.User = "" },
		"denied objects":   func(e *Entry) { e.API.Objects = []Object{{Name: "a", Error: "AccessDenied"}} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := openLog(t, Config{fileBytes: 20_000, TotalBytes: 100_000})
				must(t, l.RecordChange(putEntry("evidence")))
				before := search(t, l, Filter{Key: "evidence"}).Lines
				flood(l, 600, func() *Entry { return modifiedEntry(edit) })
				if after := search(t, l, Filter{Key: "evidence"}).Lines; len(after) != 1 || string(after[0]) != string(before[0]) {
					t.Errorf("got %s, want %s", after, before)
				}
				if used := diskUsage(t, l.cfg.Dir); used > l.cfg.TotalBytes {
					t.Errorf("the log uses %d bytes, the limit is %d", used, l.cfg.TotalBytes)
				}
			})
		})
	}
}

func TestFloodCannotFillQueueOfChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, Config{maxQueue: 10_000, Required: true})
		for range 100 {
			l.RecordRead(readEntry())
		}
		must(t, l.RecordChange(putEntry(strings.Repeat("k", 1000))))
	})
}

func TestLongLinesAreShortened(t *testing.T) {
	control := strings.Repeat("\x01", 1024) // six times as long in JSON
	arguments := func(n int) map[string]string {
		m := map[string]string{}
		for i := range n {
			m[fmt.Sprint("Name", i)] = control
		}
		return m
	}
	for name, c := range map[string]struct {
		limit int
		edit  func(e *Entry)
	}{
		"form":           {8 << 10, func(e *Entry) { e.Changes, e.Request = false, arguments(19) }},
		"many arguments": {8 << 10, func(e *Entry) { e.Changes, e.Request = false, arguments(200) }},
		"long name":      {8 << 10, func(e *Entry) { e.Changes, e.Request = false, map[string]string{control + control: "x"} }},
		"user agent":     {8 << 10, func(e *Entry) { e.Changes, e.UserAgent = false, strings.Repeat("€\"", 9000) }},
		"denied objects": {8 << 10, func(e *Entry) {
			for range 1000 {
				e.API.Objects = append(e.API.Objects, Object{Name: "key", Error: "AccessDenied"})
			}
		}},
		"change": {maxStoredLine, func(e *Entry) { e.After = json.RawMessage(`{"policy":"` + strings.Repeat("x", maxLine) + `"}`) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := openLog(t, Config{})
				l.RecordRead(modifiedEntry(c.edit))
				found := search(t, l, Filter{Bucket: "photos", Key: "noise", Whole: true, User: "ann", Operation: "PutObject"})
				if len(found.Lines) != 1 {
					t.Fatalf("found %d lines, want 1", len(found.Lines))
				}
				if line := string(found.Lines[0]); len(line) >= c.limit || !strings.Contains(line, `"truncated":true`) {
					t.Errorf("got %d bytes, want fewer than %d and a mark: %.300s", len(line), c.limit, line)
				}
			})
		})
	}
}
