package audit

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
)

// newSession returns the entry of a call that created the session with the given ID.
func newSession(id string) *Entry {
	return modifiedEntry(func(e *Entry) {
		e.Changes, e.NewAccessKey, e.API = false, id, &API{Name: "sts:GetSessionToken", StatusCode: 200}
	})
}

func TestFloodDoesNotEvictSessionCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, smallLog(""))
		l.RecordRead(newSession("ASIAEVIDENCE"))
		before := search(t, l, Filter{User: "ASIAEVIDENCE"}).Lines
		flood(l, 600, readEntry)
		after := search(t, l, Filter{User: "ASIAEVIDENCE"}).Lines
		if len(after) != 1 || !bytes.Equal(after[0], before[0]) {
			t.Fatalf("after the flood the search found %s, want %s", after, before)
		}
		must(t, l.Close())
		archived, err := filepath.Glob(filepath.Join(l.cfg.Dir, "*", "audit-*.log"))
		must(t, err)
		reports, err := Verify(append(logFiles(t, l), archived...))
		if err != nil || len(reports) != 3 {
			t.Fatalf("got %d reports, want 3; error: %v", len(reports), err)
		}
		for i, r := range reports {
			if len(r.Faults) > 0 || r.Archive != (i > 0) {
				t.Errorf("report %d: %+v", i, r)
			}
		}
		if want := reports[0].First - 2; l.Dropped() != want {
			t.Errorf("%d lines were counted as dropped, want %d", l.Dropped(), want)
		}
	})
}

func TestSessionFloodDoesNotEvictChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, smallLog(""))
		const changes = 50
		flood(l, changes, func() *Entry { return putEntry("evidence") })
		flood(l, 1000, func() *Entry { return newSession("ASIANOISE") })
		if got := len(search(t, l, Filter{Changes: true}).Lines); got != changes {
			t.Errorf("found %d changes, want %d", got, changes)
		}
		if used := diskUsage(t, l.cfg.Dir); used > l.cfg.TotalBytes {
			t.Errorf("the log uses %d bytes, the limit is %d", used, l.cfg.TotalBytes)
		}
	})
}

func TestSearchMergesArchivesNewestFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, smallLog(""))
		var want []string
		for i := range 10 {
			e := newSession(fmt.Sprint("ASIA", i))
			if i%3 == 0 {
				e = putEntry("evidence")
			}
			e.AccessKey, e.RequestID = "AKIAANN", fmt.Sprint(i)
			l.RecordRead(e)
			want = slices.Insert(want, 0, e.RequestID)
		}
		flood(l, 600, readEntry)
		for limit := 1; limit <= len(want); limit++ {
			found := search(t, l, Filter{User: "AKIAANN", Limit: limit})
			var got []string
			for _, line := range found.Lines {
				w, _ := parseLine(line)
				got = append(got, w.RequestID)
			}
			if !slices.Equal(got, want[:limit]) || found.More != (limit < len(want)) {
				t.Errorf("limit %d: got %v and more=%t, want %v", limit, got, found.More, want[:limit])
			}
		}
	})
}

func TestBrokenSessionArchiveDoesNotAffectChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openLog(t, smallLog(""))
		must(t, os.WriteFile(filepath.Join(l.cfg.Dir, "sessions"), nil, 0o600))
		l.RecordRead(newSession("ASIALOST"))
		must(t, l.RecordChange(putEntry("evidence")))
		flood(l, 600, readEntry)
		if log, archive := verifyWithArchive(t, l); len(log.Faults)+len(archive.Faults) > 0 || archive.Lines != 2 {
			t.Errorf("log: %+v, archive: %+v", log, archive)
		}
	})
}
