// Package report has the page that remains of every run of the harness, whatever it did: how long, how much was done,
// which faults struck, which could not be tried here, what the checkers say, and what was lost or wrong.
package report

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/load"
)

// Page is filled in while a run goes on, from any goroutine.
type Page struct {
	kind  string
	seed  uint64
	least float64 // writes a second
	begin time.Time
	out   io.Writer

	mu       sync.Mutex
	faults   map[string]int
	skipped  []string
	checks   []string
	lines    []string
	failures []string
	done     Done
}

// Done is what the clients have done.
type Done struct {
	Writes, Reads     int64 // acknowledged, and compared
	Refused, Doubtful int64 // writes with a clear no, and without an answer
	Wrong             int   // of what was read: lost, wrong, or there although it must not be
	// Under is how long there were clients that wrote.
	Under time.Duration
	// Checked is how long it took to read everything back.
	Checked time.Duration
}

// Of is what a load has done.
func Of(l *load.Load) Done {
	b := l.Ledger()
	return Done{
		Writes: b.Acked.Load(), Reads: b.Reads.Load(), Refused: b.Refused.Load(), Doubtful: b.Doubtful.Load(),
		Wrong: len(b.Violations()), Under: l.Busy(), Checked: l.Verified(),
	}
}

// New starts the page of a run. least is the limit for acknowledged writes per second. If it is
// positive, a run without any acknowledged write fails even when limits are not enforced, because a
// server that rejects every write loses nothing.
func New(kind string, seed uint64, least float64) *Page {
	return &Page{kind: kind, seed: seed, least: least, begin: time.Now(), out: os.Stdout, faults: map[string]int{}}
}

// WithoutLoad is for a run that has no load of its own, so that no rate of writes is wanted.
func (p *Page) WithoutLoad() { p.least = 0 }

// Struck counts a fault.
func (p *Page) Struck(kind string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults[kind]++
}

// Failed begins the verdict on a page when it is bad.
const Failed = "FAILED:"

// MustRun is an environment variable; set to 1, as in CI, it makes a failure of what a machine cannot do.
const MustRun = "CI_MUST_RUN"

// Skip says that a fault was not tried because this machine cannot do it.
func (p *Page) Skip(fault, why string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.skipped = append(p.skipped, fault+": "+why)
	if os.Getenv(MustRun) == "1" {
		p.failures = append(p.failures, fault+" must run, but "+why)
	}
	fmt.Fprintf(p.out, "SKIPPED %s: %s\n", fault, why)
}

// Checked says what a checker found, and how long it took.
func (p *Page) Checked(format string, args ...any) { p.add(&p.checks, format, args...) }

// Say is a line of what the run showed besides.
func (p *Page) Say(format string, args ...any) { p.add(&p.lines, format, args...) }

func (p *Page) add(to *[]string, format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	line := fmt.Sprintf(format, args...)
	*to = append(*to, line)
	fmt.Fprintln(p.out, line)
}

// Fail is something that must not be; the run goes on.
func (p *Page) Fail(where, what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = append(p.failures, where+": "+what)
}

// Done says what the clients did, in the end.
func (p *Page) Done(d Done) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done = d
}

// Close prints the page, appends it to a file if one is named, and is the error of a run that failed: by err, by what
// was noted before, or because too little was done.
func (p *Page) Close(summary string, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.failures = append(p.failures, err.Error())
	}
	if len(p.skipped) == 0 || p.done != (Done{}) { // a run that was skipped as a whole did nothing
		p.judge()
	}
	text := p.text()
	fmt.Fprint(p.out, "\n", text)
	if summary != "" {
		f, err := os.OpenFile(summary, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		if err != nil {
			return err
		}
		_, err = f.WriteString(text + "\n")
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	if len(p.failures) == 0 {
		return nil
	}
	return fmt.Errorf("%s, seed %d:\n  %s", p.kind, p.seed, strings.Join(p.failures, "\n  "))
}

func (p *Page) judge() {
	if p.done.Wrong > 0 {
		p.failures = append(p.failures, fmt.Sprintf("%d lost or wrong", p.done.Wrong))
	}
	switch rate := p.done.rate(); {
	case rate >= p.least:
	case p.done.Writes == 0:
		p.failures = append(p.failures, "no write was acknowledged: a server that rejects everything is not correct")
	default:
		if err := limit.Missed("%.1f writes per second were acknowledged; the minimum is %g", rate, p.least); err != nil {
			p.failures = append(p.failures, err.Error())
		}
	}
}

func (d *Done) rate() float64 {
	if d.Under <= 0 {
		return 0
	}
	return float64(d.Writes) / d.Under.Seconds()
}

// text is the page.
func (p *Page) text() string {
	var b strings.Builder
	row := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-11s %s\n", name, fmt.Sprintf(format, args...))
	}
	fmt.Fprintf(&b, "== %s ==\n", p.kind)
	row("run", "%s, %s, seed %d", p.begin.UTC().Format("2006-01-02 15:04 UTC"), time.Since(p.begin).Round(time.Second), p.seed)
	row("operations", "%d writes acknowledged, %d refused, %d without an answer; %d reads compared", p.done.Writes, p.done.Refused, p.done.Doubtful, p.done.Reads)
	row("rate", "%.1f writes a second under load; at least %g are wanted", p.done.rate(), p.least)
	total, kinds := 0, slices.Sorted(maps.Keys(p.faults))
	for i, k := range kinds {
		total += p.faults[k]
		kinds[i] = fmt.Sprintf("%d × %s", p.faults[k], k)
	}
	row("faults", "%d: %s", total, orNone(strings.Join(kinds, ", ")))
	row("skipped", "%s", orNone(strings.Join(p.skipped, "; ")))
	ledger := fmt.Sprintf("ledger of all answers: %d lost or wrong, in %s", p.done.Wrong, p.done.Checked.Round(100*time.Millisecond))
	row("checkers", "%s", strings.Join(append([]string{ledger}, p.checks...), "\n            "))
	for _, l := range p.lines {
		b.WriteString(l + "\n")
	}
	if len(p.failures) > 0 {
		row("verdict", Failed+" %s", strings.Join(p.failures, "\n            "))
	} else {
		row("verdict", "ok")
	}
	return b.String()
}

func orNone(s string) string {
	if s == "" {
		return "none"
	}
	return s
}
