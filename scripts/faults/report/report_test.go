package report

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestReportVerdict(t *testing.T) {
	busy := Stats{Writes: 100, Reads: 50, WriteTime: 10 * time.Second}
	for _, c := range []struct {
		name  string
		run   func(*Report)
		err   error
		wants string // expected substring of the report
		fails bool
	}{
		{name: "success", run: func(p *Report) { p.RecordFault("kill"); p.RecordFault("kill"); p.SetStats(busy) }, wants: "2: 2 × kill"},
		{name: "all writes rejected", run: func(p *Report) { p.SetStats(Stats{Rejected: 1000, WriteTime: time.Second}) }, wants: "no write was acknowledged", fails: true},
		{name: "load never started", run: func(*Report) {}, wants: "no write was acknowledged", fails: true},
		{name: "lost key", run: func(p *Report) { d := busy; d.Violations = 1; p.SetStats(d) }, wants: "1 lost or corrupt", fails: true},
		{name: "recorded failure", run: func(p *Report) { p.SetStats(busy); p.Fail("kill", "too slow") }, wants: "FAILED: kill: too slow", fails: true},
		{name: "final error", run: func(p *Report) { p.SetStats(busy) }, err: errors.New("it broke"), wants: "it broke", fails: true},
		{name: "entire run skipped", run: func(p *Report) { p.Skip("all of it", "no loop devices") }, wants: "all of it: no loop devices"},
		{name: "one fault skipped", run: func(p *Report) { p.Skip("clocks", "none"); p.SetStats(busy) }, wants: "clocks: none"},
		{name: "one fault skipped and no writes", run: func(p *Report) { p.Skip("clocks", "none"); p.SetStats(Stats{WriteTime: time.Second}) }, wants: "no write was acknowledged", fails: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(EnvMustRun, "")
			summary := filepath.Join(t.TempDir(), "pages")
			p := New("test", 7, 2)
			p.out = io.Discard
			c.run(p)
			if err := p.Close(summary, c.err); (err != nil) != c.fails {
				t.Errorf("Close returned %v", err)
			}
			page, err := os.ReadFile(summary)
			if err != nil || !strings.Contains(string(page), c.wants) || !strings.Contains(string(page), "seed 7") {
				t.Errorf("report does not contain %q: %v\n%s", c.wants, err, page)
			}
		})
	}
}

func TestSkipFailsWithMustRun(t *testing.T) {
	t.Setenv(EnvMustRun, "1")
	p := New("test", 7, 2)
	p.out = io.Discard
	p.Skip("all of it", "no loop devices")
	if p.Close("", nil) == nil {
		t.Error("a skipped run passed")
	}
}
