package audit

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// smallLog returns the configuration of a log that holds about 200 lines.
func smallLog(dir string) Config { return Config{Dir: dir, fileBytes: 10_000, TotalBytes: 80_000} }

// verifyWithArchive closes a log and returns the reports of the log and of its archive.
func verifyWithArchive(t *testing.T, l *Log) (log, archive *Report) {
	t.Helper()
	must(t, l.Close())
	archived, err := listLogFiles(filepath.Join(l.cfg.Dir, ArchiveDir))
	must(t, err)
	reports, err := Verify(append(logFiles(t, l), archived...))
	if err != nil || len(reports) != 2 || reports[0].Archive || !reports[1].Archive {
		t.Fatalf("got %d reports, want one for the log and one for the archive; error: %v", len(reports), err)
	}
	return reports[0], reports[1]
}

func TestProtectedEntries(t *testing.T) {
	crashed := false
	for name, c := range map[string]struct {
		entry *Entry
		want  bool
	}{
		"lifecycle":        {&Entry{Trigger: Internal, Changes: true, User: "lifecycle", API: &API{Bucket: "b"}}, true},
		"timeout":          {modifiedEntry(func(e *Entry) { e.API.StatusCode = 503 }), true},
		"disconnect":       {modifiedEntry(func(e *Entry) { e.API.StatusCode = 499 }), true},
		"early disconnect": {modifiedEntry(func(e *Entry) { e.API.StatusCode, e.NoEffect = 499, true }), false},
		"anonymous 503":    {&Entry{Changes: true, API: &API{StatusCode: 503}}, false},
		"partly denied":    {modifiedEntry(func(e *Entry) { e.API.Objects = []Object{{Error: "AccessDenied"}, {}} }), true},
		"object timeout":   {modifiedEntry(func(e *Entry) { e.API.Objects = []Object{{Error: "ServiceUnavailable"}} }), true},
		"crash":            {&Entry{Event: EventStart, Clean: &crashed}, true},
		"lost changes":     {&Entry{Event: EventGap, Lost: 3, LostUnprotected: 2}, true},
		"lost reads":       {&Entry{Event: EventGap, Lost: 3, LostUnprotected: 3}, false},
		"trim":             {&Entry{Event: EventTrim, Trimmed: &Trimmed{}}, false},
	} {
		if got := c.entry.isProtected(); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestFloodDoesNotGrowArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, smallLog(""))
		must(t, l.RecordChange(putEntry("evidence")))
		if recent, changes := l.Coverage(); !math.IsInf(recent, 1) || !math.IsInf(changes, 1) {
			t.Errorf("coverage of a new log is %v and %v, want +Inf", recent, changes)
		}
		flood(l, 600, readEntry)
		if recent, changes := l.Coverage(); recent < 3600 || recent > 12*3600 || !math.IsInf(changes, 1) {
			t.Errorf("coverage is %v and %v, want some hours and +Inf", recent, changes)
		}
		log, archive := verifyWithArchive(t, l)
		if len(log.Faults)+len(archive.Faults) > 0 || archive.Lines != 2 || log.TrimmedThrough != log.First-1 {
			t.Errorf("log: %+v, archive: %+v", log, archive)
		}
		trim := `"event":"trim","trigger":"audit","trimmed":{"first":`
		if !slices.ContainsFunc(logFiles(t, l), func(path string) bool { return bytes.Contains(readFile(t, path), []byte(trim)) }) {
			t.Error("the log does not record the deleted files")
		}
		if want := log.First - 2; l.Dropped() != want { // all deleted lines except for the change
			t.Errorf("%d lines were counted as dropped, want %d", l.Dropped(), want)
		}
	})
}

func TestChangesEvictOldestChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := openLog(t, smallLog("")), 0
		flood(l, 400, func() *Entry { n++; return putEntry(fmt.Sprint(n)) })
		found := search(t, l, Filter{})
		for i, line := range found.Lines {
			if w, _ := parseLine(line); w.API.Object != fmt.Sprint(n-i) || w.Time.Before(found.ChangesBegin) {
				t.Fatalf("result %d is %s; changes begin at %v", i, line, found.ChangesBegin)
			}
		}
		if len(found.Lines) < 80 || len(found.Lines) == n || !found.ChangesBegin.Before(found.Begins) {
			t.Errorf("found %d of %d changes since %v; the log begins at %v", len(found.Lines), n, found.ChangesBegin, found.Begins)
		}
		if _, changes := l.Coverage(); changes != time.Since(found.ChangesBegin).Seconds() {
			t.Errorf("changes are covered for %v s, but begin at %v", changes, found.ChangesBegin)
		}
		if used := diskUsage(t, l.cfg.Dir); used > l.cfg.TotalBytes {
			t.Errorf("the log uses %d bytes, the limit is %d", used, l.cfg.TotalBytes)
		}
		if log, archive := verifyWithArchive(t, l); len(log.Faults)+len(archive.Faults) > 0 || archive.First == 1 {
			t.Errorf("log: %+v, archive: %+v", log, archive)
		}
	})
}

func TestInterruptedTrimArchivesEachChangeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, smallLog(""))
		must(t, l.RecordChange(putEntry("evidence")))
		flood(l, 60, readEntry)
		paths := logFiles(t, l)
		_, err := archiveFile(l.cfg, changeArchive, "ID", paths[0], paths[1]) // Simulate a crash before the deletion.
		must(t, err)
		for range 2 {
			if n := len(search(t, l, Filter{Key: "evidence"}).Lines); n != 1 {
				t.Errorf("found the change %d times", n)
			}
			flood(l, 300, readEntry)
		}
	})
}

func TestArchiveRecordsTampering(t *testing.T) {
	for name, edit := range map[string]func(rows [][]byte) [][]byte{
		"altered": func(rows [][]byte) [][]byte {
			rows[2] = bytes.ReplaceAll(rows[2], []byte("ann"), []byte("bob"))
			return rows
		},
		"removed":     func(rows [][]byte) [][]byte { return slices.Delete(rows, 2, 3) },
		"end removed": func(rows [][]byte) [][]byte { return rows[:2] },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := openLog(t, smallLog(""))
				must(t, l.RecordChange(putEntry("evidence")))
				flood(l, 60, readEntry)
				path := logFiles(t, l)[0]
				must(t, os.WriteFile(path, bytes.Join(edit(slices.Collect(bytes.Lines(readFile(t, path)))), nil), 0o600))
				flood(l, 300, readEntry)
				if _, archive := verifyWithArchive(t, l); len(archive.Faults) != 1 || !strings.Contains(archive.Faults[0].What, "altered") {
					t.Errorf("faults of the archive: %+v", archive.Faults)
				}
			})
		})
	}
}

func TestArchiveKeepsLinesWithoutLogID(t *testing.T) {
	line := []byte(`{"request":{"a":",\"original\":{"},"seq":7,"chain":"ab"}`)
	archived := bytes.Replace(toArchivedLine(line), []byte("}\n"), []byte(`,"logid":"X-changes","seq":2,"chain":"cd"}`), 1)
	if got := restoreOriginalLine(archived); !bytes.Equal(got, line) {
		t.Errorf("got %s, want %s", got, line)
	}
}

func TestLogStaysBoundedIfArchiveIsBroken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, smallLog(""))
		must(t, os.WriteFile(filepath.Join(l.cfg.Dir, ArchiveDir), nil, 0o600))
		flood(l, 600, readEntry)
		if used := diskUsage(t, l.cfg.Dir); used > l.cfg.TotalBytes+2*l.cfg.fileBytes {
			t.Errorf("the log uses %d bytes, the limit is %d", used, l.cfg.TotalBytes)
		}
		if r := verifySingleLog(t, logFiles(t, l)); len(r.Faults) == 0 || !strings.Contains(r.Faults[0].What, "could not archive") {
			t.Errorf("faults: %+v", r.Faults)
		}
	})
}
