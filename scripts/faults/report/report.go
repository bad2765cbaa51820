// Package report builds the summary that the fault harness prints after every run. It covers the
// duration, the workload, the injected and skipped faults, the results of the checks, and any lost
// or corrupt data.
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

// Report collects the results of a run. It is safe for concurrent use.
type Page struct {
	kind  string
	seed  uint64
	least float64 // minimum writes per second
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

// Stats summarizes the client operations of a run.
type Done struct {
	Writes, Reads     int64 // acknowledged writes and verified reads
	Refused, Doubtful int64 // writes that were rejected, and writes with an unknown outcome
	Wrong             int   // objects that were lost, corrupt or unexpectedly present
	// WriteTime is the time during which clients were writing.
	Under time.Duration
	// VerifyTime is the time spent reading data back.
	Checked time.Duration
}

// LoadStats returns the statistics of a load generator.
func Of(l *load.Load) Done {
	b := l.Ledger()
	return Done{
		Writes: b.Acked.Load(), Reads: b.Reads.Load(), Refused: b.Refused.Load(), Doubtful: b.Doubtful.Load(),
		Wrong: len(b.Violations()), Under: l.Busy(), Checked: l.Verified(),
	}
}

// New starts the report of a run. minRate is the minimum number of acknowledged writes per second.
// If it is positive, a run without any acknowledged write fails even when limits are not enforced,
// because a server that rejects every write would trivially lose nothing.
func New(kind string, seed uint64, least float64) *Page {
	return &Page{kind: kind, seed: seed, least: least, begin: time.Now(), out: os.Stdout, faults: map[string]int{}}
}

// DisableRateCheck removes the minimum write rate, for runs that generate no load.
func (p *Page) WithoutLoad() { p.least = 0 }

// RecordFault counts an injected fault of the given kind.
func (p *Page) Struck(kind string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults[kind]++
}

// FailedPrefix starts the verdict line of a failed run.
const Failed = "FAILED:"

// EnvMustRun is an environment variable that turns skipped tests into failures when it is set to 1,
// as in CI.
const MustRun = "CI_MUST_RUN"

// Skip records that a fault was not tested because this machine does not support it.
func (p *Page) Skip(fault, why string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.skipped = append(p.skipped, fault+": "+why)
	if os.Getenv(MustRun) == "1" {
		p.failures = append(p.failures, fault+" must not be skipped: "+why)
	}
	fmt.Fprintf(p.out, "SKIPPED %s: %s\n", fault, why)
}

// RecordCheck prints the result of a check and adds it to the report.
func (p *Page) Checked(format string, args ...any) { p.add(&p.checks, format, args...) }

// Logf prints an informational line and adds it to the report.
func (p *Page) Say(format string, args ...any) { p.add(&p.lines, format, args...) }

func (p *Page) add(to *[]string, format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	line := fmt.Sprintf(format, args...)
	*to = append(*to, line)
	fmt.Fprintln(p.out, line)
}

// Fail records a failure without stopping the run.
func (p *Page) Fail(where, what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = append(p.failures, where+": "+what)
}

// SetStats sets the final client statistics.
func (p *Page) Done(d Done) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done = d
}

// Close prints the report and appends it to the file summary, if that is not empty. It returns an
// error if err is not nil, if a failure was recorded, or if too few writes were acknowledged.
func (p *Page) Close(summary string, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.failures = append(p.failures, err.Error())
	}
	if len(p.skipped) == 0 || p.done != (Done{}) { // a run that was skipped entirely has no statistics to check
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
		p.failures = append(p.failures, fmt.Sprintf("%d lost or corrupt", p.done.Wrong))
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

// render formats the report as text.
func (p *Page) text() string {
	var b strings.Builder
	row := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-11s %s\n", name, fmt.Sprintf(format, args...))
	}
	fmt.Fprintf(&b, "== %s ==\n", p.kind)
	row("run", "%s, %s, seed %d", p.begin.UTC().Format("2006-01-02 15:04 UTC"), time.Since(p.begin).Round(time.Second), p.seed)
	row("operations", "%d writes acknowledged, %d rejected, %d with unknown outcome; %d reads verified", p.done.Writes, p.done.Refused, p.done.Doubtful, p.done.Reads)
	row("rate", "%.1f writes per second under load (minimum %g)", p.done.rate(), p.least)
	total, kinds := 0, slices.Sorted(maps.Keys(p.faults))
	for i, k := range kinds {
		total += p.faults[k]
		kinds[i] = fmt.Sprintf("%d × %s", p.faults[k], k)
	}
	row("faults", "%d: %s", total, orNone(strings.Join(kinds, ", ")))
	row("skipped", "%s", orNone(strings.Join(p.skipped, "; ")))
	ledger := fmt.Sprintf("ledger: %d lost or corrupt, verified in %s", p.done.Wrong, p.done.Checked.Round(100*time.Millisecond))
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
