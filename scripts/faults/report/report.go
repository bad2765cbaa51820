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

// Add adds the statistics of another part of the run.
func (s *Stats) Add(other Stats) {
	s.Writes += other.Writes
	s.Reads += other.Reads
	s.Rejected += other.Rejected
	s.Unknown += other.Unknown
	s.Violations += other.Violations
	s.WriteTime += other.WriteTime
	s.VerifyTime += other.VerifyTime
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
func (r *Report) DisableRateCheck() { r.minRate = 0 }

// RecordFault counts an injected fault of the given kind.
func (r *Report) RecordFault(kind string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults[kind]++
}

// FailedPrefix starts the line that reports the result of a failed run.
const FailedPrefix = "FAILED:"

// EnvMustRun is the name of an environment variable. If it is set to 1, as it is in CI, skipped
// tests count as failures.
const EnvMustRun = "CI_MUST_RUN"

// Skip records that a fault was not tested because this machine does not support it.
func (r *Report) Skip(fault, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.skipped = append(r.skipped, fault+": "+reason)
	if os.Getenv(EnvMustRun) == "1" {
		r.failures = append(r.failures, fault+" must not be skipped: "+reason)
	}
	fmt.Fprintf(r.out, "SKIPPED %s: %s\n", fault, reason)
}

// RecordCheck prints the result of a check and adds it to the report.
func (r *Report) RecordCheck(format string, args ...any) { r.appendLine(&r.checks, format, args...) }

// Logf prints an informational line and adds it to the report.
func (r *Report) Logf(format string, args ...any) { r.appendLine(&r.lines, format, args...) }

func (r *Report) appendLine(lines *[]string, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	line := fmt.Sprintf(format, args...)
	*lines = append(*lines, line)
	fmt.Fprintln(r.out, line)
}

// Fail records a failure without stopping the run.
func (r *Report) Fail(source, message string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures = append(r.failures, source+": "+message)
}

// SetStats sets the final client statistics.
func (r *Report) SetStats(stats Stats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stats = stats
}

// Close prints the report. If summaryFile is not empty, Close also appends the report to that file.
// It returns an error if err is not nil, if a failure was recorded, or if too few writes were
// acknowledged.
func (r *Report) Close(summaryFile string, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failures = append(r.failures, err.Error())
	}
	if len(r.skipped) == 0 || r.stats != (Stats{}) { // a run that was skipped entirely has no statistics to check
		r.checkStats()
	}
	text := r.render()
	fmt.Fprint(r.out, "\n", text)
	if summaryFile != "" {
		f, err := os.OpenFile(summaryFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		if err != nil {
			return err
		}
		_, err = f.WriteString(text + "\n")
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	if len(r.failures) == 0 {
		return nil
	}
	return fmt.Errorf("%s, seed %d:\n  %s", r.kind, r.seed, strings.Join(r.failures, "\n  "))
}

func (r *Report) checkStats() {
	if r.stats.Violations > 0 {
		r.failures = append(r.failures, fmt.Sprintf("%d lost or corrupt", r.stats.Violations))
	}
	switch rate := r.stats.writeRate(); {
	case rate >= r.minRate:
	case r.stats.Writes == 0:
		r.failures = append(r.failures, "no write was acknowledged; a run needs at least one to pass")
	default:
		if err := limit.Missed("%.1f writes per second were acknowledged; the minimum is %g", rate, r.minRate); err != nil {
			r.failures = append(r.failures, err.Error())
		}
	}
}

func (s *Stats) writeRate() float64 {
	if s.WriteTime <= 0 {
		return 0
	}
	return float64(s.Writes) / s.WriteTime.Seconds()
}

// render formats the report as text.
func (r *Report) render() string {
	var b strings.Builder
	row := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-11s %s\n", name, fmt.Sprintf(format, args...))
	}
	fmt.Fprintf(&b, "== %s ==\n", r.kind)
	row("run", "%s, %s, seed %d", r.begin.UTC().Format("2006-01-02 15:04 UTC"), time.Since(r.begin).Round(time.Second), r.seed)
	row("operations", "%d writes acknowledged, %d rejected, %d with unknown outcome; %d reads verified", r.stats.Writes, r.stats.Rejected, r.stats.Unknown, r.stats.Reads)
	row("rate", "%.1f writes per second under load (minimum %g)", r.stats.writeRate(), r.minRate)
	total, kinds := 0, slices.Sorted(maps.Keys(r.faults))
	for i, k := range kinds {
		total += r.faults[k]
		kinds[i] = fmt.Sprintf("%d × %s", r.faults[k], k)
	}
	row("faults", "%d: %s", total, orNone(strings.Join(kinds, ", ")))
	row("skipped", "%s", orNone(strings.Join(r.skipped, "; ")))
	ledger := fmt.Sprintf("ledger: %d lost or corrupt, verified in %s", r.stats.Violations, r.stats.VerifyTime.Round(100*time.Millisecond))
	row("checkers", "%s", strings.Join(append([]string{ledger}, r.checks...), "\n            "))
	for _, l := range r.lines {
		b.WriteString(l + "\n")
	}
	if len(r.failures) > 0 {
		row("verdict", FailedPrefix+" %s", strings.Join(r.failures, "\n            "))
	} else if len(r.skipped) > 0 {
		row("verdict", "ok, except for what was skipped")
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
