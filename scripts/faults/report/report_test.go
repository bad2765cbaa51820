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

func TestARunIsJudgedByWhatItShows(t *testing.T) {
	busy := Done{Writes: 100, Reads: 50, Under: 10 * time.Second}
	for _, c := range []struct {
		name  string
		run   func(*Page)
		err   error
		wants string // expected substring of the report
		fails bool
	}{
		{name: "all is well", run: func(p *Page) { p.Struck("kill"); p.Struck("kill"); p.Done(busy) }, wants: "2: 2 × kill"},
		{name: "a server that refuses everything", run: func(p *Page) { p.Done(Done{Refused: 1000, Under: time.Second}) }, wants: "not correct", fails: true},
		{name: "a run that never came to its load", run: func(*Page) {}, wants: "not correct", fails: true},
		{name: "a key that was lost", run: func(p *Page) { d := busy; d.Wrong = 1; p.Done(d) }, wants: "1 lost or wrong", fails: true},
		{name: "a failure noted on the way", run: func(p *Page) { p.Done(busy); p.Fail("kill", "too slow") }, wants: "FAILED: kill: too slow", fails: true},
		{name: "an error at the end", run: func(p *Page) { p.Done(busy) }, err: errors.New("it broke"), wants: "it broke", fails: true},
		{name: "a machine that cannot", run: func(p *Page) { p.Skip("all of it", "no loop devices") }, wants: "all of it: no loop devices"},
		{name: "a machine that cannot do all", run: func(p *Page) { p.Skip("clocks", "none"); p.Done(busy) }, wants: "clocks: none"},
		{name: "a part that was skipped excuses nothing", run: func(p *Page) { p.Skip("clocks", "none"); p.Done(Done{Under: time.Second}) }, wants: "not correct", fails: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(MustRun, "")
			summary := filepath.Join(t.TempDir(), "pages")
			p := New("test", 7, 2)
			p.out = io.Discard
			c.run(p)
			if err := p.Close(summary, c.err); (err != nil) != c.fails {
				t.Errorf("the run ended with %v", err)
			}
			page, err := os.ReadFile(summary)
			if err != nil || !strings.Contains(string(page), c.wants) || !strings.Contains(string(page), "seed 7") {
				t.Errorf("the page does not say %q: %v\n%s", c.wants, err, page)
			}
		})
	}
}

func TestWhatMustRunIsNotSkipped(t *testing.T) {
	t.Setenv(MustRun, "1")
	p := New("test", 7, 2)
	p.out = io.Discard
	p.Skip("all of it", "no loop devices")
	if p.Close("", nil) == nil {
		t.Error("a run passed that did nothing")
	}
}
