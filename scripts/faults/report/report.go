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
type Report struct {
	kind    string
	seed    uint64
	minRate float64 // minimum writes per second
	begin   time.Time
	out     io.Writer

	mu       sync.Mutex
	faults   map[string]int
	skipped  []string
	checks   []string
	lines    []string
	failures []string
	stats    Stats
}

// Stats summarizes the client operations of a run.
type Stats struct {
	Writes, Reads     int64 // acknowledged writes and verified reads
	Rejected, Unknown int64 // writes that were rejected, and writes with an unknown outcome
	Violations        int   // objects that were lost, corrupt or unexpectedly present
	// WriteTime is the time during which clients were writing.
	WriteTime time.Duration
	// VerifyTime is the time spent reading data back.
	VerifyTime time.Duration
}

// LoadStats returns the statistics of a load generator.
func LoadStats(l *load.Load) Stats {
	b := l.Ledger()
	return Stats{
		Writes: b.Acked.Load(), Reads: b.Reads.Load(), Rejected: b.Rejected.Load(), Unknown: b.Unknown.Load(),
		Violations: len(b.Violations()), WriteTime: l.WriteTime(), VerifyTime: l.VerifyTime(),
	}
}

// New returns the report for a new run. minRate is the minimum number of acknowledged writes per
// second.
//
// If minRate is positive, a run without any acknowledged write always fails, even when performance
// limits are not enforced. Otherwise a server could pass by rejecting every write.
func New(kind string, seed uint64, minRate float64) *Report {
	return &Report{kind: kind, seed: seed, minRate: minRate, begin: time.Now(), out: os.Stdout, faults: map[string]int{}}
}

// DisableRateCheck removes the minimum write rate, for runs that generate no load.
func (p *Report) DisableRateCheck() { p.minRate = 0 }

// RecordFault counts an injected fault of the given kind.
func (p *Report) RecordFault(kind string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults[kind]++
}

// FailedPrefix is the prefix of the verdict line of a failed run.
const FailedPrefix = "FAILED:"

// EnvMustRun is an environment variable that turns skipped tests into failures when it is set to 1,
// as in CI.
const EnvMustRun = "CI_MUST_RUN"

// Skip records that a fault was not tested because this machine does not support it.
func (p *Report) Skip(fault, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.skipped = append(p.skipped, fault+": "+reason)
	if os.Getenv(EnvMustRun) == "1" {
		p.failures = append(p.failures, fault+" must not be skipped: "+reason)
	}
	fmt.Fprintf(p.out, "SKIPPED %s: %s\n", fault, reason)
}

// RecordCheck prints the result of a check and adds it to the report.
func (p *Report) RecordCheck(format string, args ...any) { p.appendLine(&p.checks, format, args...) }

// Logf prints an informational line and adds it to the report.
func (p *Report) Logf(format string, args ...any) { p.appendLine(&p.lines, format, args...) }

func (p *Report) appendLine(lines *[]string, format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	line := fmt.Sprintf(format, args...)
	*lines = append(*lines, line)
	fmt.Fprintln(p.out, line)
}

// Fail records a failure without stopping the run.
func (p *Report) Fail(source, message string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = append(p.failures, source+": "+message)
}

// SetStats sets the final client statistics.
func (p *Report) SetStats(d Stats) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stats = d
}

// Close prints the report and, if summaryFile is not empty, appends the report to that file. It
// returns an error if err is not nil, if a failure was recorded, or if too few writes were
// acknowledged.
func (p *Report) Close(summary string, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.failures = append(p.failures, err.Error())
	}
	if len(p.skipped) == 0 || p.stats != (Stats{}) { // a run that was skipped entirely has no statistics to check
		p.checkStats()
	}
	text := p.render()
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

func (p *Report) checkStats() {
	if p.stats.Violations > 0 {
		p.failures = append(p.failures, fmt.Sprintf("%d lost or corrupt", p.stats.Violations))
	}
	switch rate := p.stats.writeRate(); {
	case rate >= p.minRate:
	case p.stats.Writes == 0:
		p.failures = append(p.failures, "no write was acknowledged; at least one is required for the run to pass")
	default:
		if err := limit.Missed("%.1f writes per second were acknowledged; the minimum is %g", rate, p.minRate); err != nil {
			p.failures = append(p.failures, err.Error())
		}
	}
}

func (d *Stats) writeRate() float64 {
	if d.WriteTime <= 0 {
		return 0
	}
	return float64(d.Writes) / d.WriteTime.Seconds()
}

// render formats the report as text.
func (p *Report) render() string {
	var b strings.Builder
	row := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-11s %s\n", name, fmt.Sprintf(format, args...))
	}
	fmt.Fprintf(&b, "== %s ==\n", p.kind)
	row("run", "%s, %s, seed %d", p.begin.UTC().Format("2006-01-02 15:04 UTC"), time.Since(p.begin).Round(time.Second), p.seed)
	row("operations", "%d writes acknowledged, %d rejected, %d with unknown outcome; %d reads verified", p.stats.Writes, p.stats.Rejected, p.stats.Unknown, p.stats.Reads)
	row("rate", "%.1f writes per second under load (minimum %g)", p.stats.writeRate(), p.minRate)
	total, kinds := 0, slices.Sorted(maps.Keys(p.faults))
	for i, k := range kinds {
		total += p.faults[k]
		kinds[i] = fmt.Sprintf("%d × %s", p.faults[k], k)
	}
	row("faults", "%d: %s", total, orNone(strings.Join(kinds, ", ")))
	row("skipped", "%s", orNone(strings.Join(p.skipped, "; ")))
	ledger := fmt.Sprintf("ledger: %d lost or corrupt, verified in %s", p.stats.Violations, p.stats.VerifyTime.Round(100*time.Millisecond))
	row("checkers", "%s", strings.Join(append([]string{ledger}, p.checks...), "\n            "))
	for _, l := range p.lines {
		b.WriteString(l + "\n")
	}
	if len(p.failures) > 0 {
		row("verdict", FailedPrefix+" %s", strings.Join(p.failures, "\n            "))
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
