package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/report"
)

// logf adds a line to the report.
func (s *scenarioRunner) logf(format string, args ...any) { s.page.Logf(format, args...) }

// recordFailure adds a failure directly to the report. It is used for failures that do not belong
// to a scenarioResult.
func (s *scenarioRunner) recordFailure(source, message string) { s.page.Fail(source, message) }

// recordMissedLimit reports a measurement that is outside its limit. The run fails only if
// TEST_LIMITS=1 is set.
func (s *scenarioRunner) recordMissedLimit(source, format string, args ...any) {
	if err := limit.Missed(format, args...); err != nil {
		s.recordFailure(source, err.Error())
	}
}

// String formats the result as a progress message.
func (r *scenarioResult) String() string {
	text := fmt.Sprintf("%-16s %5.1fs  %5d ops  longest %6s  p99 get %s → %s, put %s → %s  recovered after %s",
		r.name, r.duration.Seconds(), r.fault.Operations, formatLatency(r.fault.Longest),
		formatLatency(r.baseline.P99["get"]), formatLatency(r.fault.P99["get"]), formatLatency(r.baseline.P99["put"]), formatLatency(r.fault.P99["put"]), r.recovered.Round(100*time.Millisecond))
	text += "\n" + strings.Repeat(" ", 17) + "slowest operation: " + r.fault.LongestDetail
	if errs := r.fault.FormatErrors(); errs != "" {
		text += "\n" + strings.Repeat(" ", 17) + "retried errors: " + errs
	}
	return text
}

func formatLatency(d time.Duration) string {
	if d < 10*time.Second {
		return fmt.Sprintf("%dms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1fs", d.Seconds())
}

// formatResults returns a table with one row per scenario.
func (s *scenarioRunner) formatResults() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-16s %8s %7s %8s %8s %6s %5s %14s %14s %8s",
		"scenario", "seconds", "ops", "pause", "silence", "failed", "hung", "p99 get", "p99 put", "whole")
	for _, r := range s.results {
		verdict := "ok"
		if len(r.failures) > 0 {
			verdict = "FAIL"
		}
		pair := func(op string) string {
			return formatLatency(r.baseline.P99[op]) + "→" + formatLatency(r.fault.P99[op])
		}
		fmt.Fprintf(&b, "\n%-16s %8.1f %7d %8s %8s %6d %5d %14s %14s %8s %s",
			r.name, r.duration.Seconds(), r.baseline.Operations+r.fault.Operations, formatLatency(r.fault.Longest), formatLatency(r.fault.LongestStall),
			len(r.fault.Failed)+len(r.baseline.Failed), len(r.fault.Hung)+len(r.baseline.Hung), pair("get"), pair("put"), formatLatency(r.recovered), verdict)
	}
	return b.String()
}

// closeReport completes and prints the report. It returns an error if the run failed.
func (s *scenarioRunner) closeReport(err error) error {
	for _, r := range s.results {
		for _, f := range r.failures {
			s.page.Fail(r.name, f)
		}
	}
	if len(s.results) > 0 {
		s.page.Logf("%s", s.formatResults())
	}
	if n := s.leakChecks.Load(); n > 0 {
		s.page.RecordCheck("no leaks in nodes that survived a fault (%d checks)", n)
	}
	if s.load != nil {
		s.page.SetStats(report.LoadStats(s.load))
	}
	return s.page.Close(s.summary, err)
}

// printLogTails prints the end of each node's log to standard error.
func (s *scenarioRunner) printLogTails() {
	for _, m := range s.fleet.allNodes() {
		fmt.Fprintf(os.Stderr, "--- %s\n%s\n", m.host.Name, tailFile(m.logPath(), 1500))
	}
}
