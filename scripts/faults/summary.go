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
func (s *scene) say(format string, args ...any) { s.page.Say(format, args...) }

// recordFailure adds a failure to the report that is not part of a scenarioResult.
func (s *scene) note(where, what string) { s.page.Fail(where, what) }

// recordMissedLimit reports a measurement outside its limit, which is a failure if limits are
// enforced.
func (s *scene) missed(where, format string, args ...any) {
	if err := limit.Missed(format, args...); err != nil {
		s.note(where, err.Error())
	}
}

// String formats the result as a progress message.
func (r *row) String() string {
	text := fmt.Sprintf("%-16s %5.1fs  %5d ops  longest %6s  p99 get %s → %s, put %s → %s  recovered after %s",
		r.name, r.lasted.Seconds(), r.fault.Operations, ms(r.fault.Longest),
		ms(r.calm.P99["get"]), ms(r.fault.P99["get"]), ms(r.calm.P99["put"]), ms(r.fault.P99["put"]), r.recovered.Round(100*time.Millisecond))
	text += "\n" + strings.Repeat(" ", 17) + "slowest operation: " + r.fault.LongestWhat
	if errs := r.fault.ErrorsText(); errs != "" {
		text += "\n" + strings.Repeat(" ", 17) + "retried errors: " + errs
	}
	return text
}

func ms(d time.Duration) string {
	if d < 10*time.Second {
		return fmt.Sprintf("%dms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1fs", d.Seconds())
}

// formatResults returns a table with one row per scenario.
func (s *scene) table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-16s %8s %7s %8s %8s %6s %5s %14s %14s %8s",
		"scenario", "seconds", "ops", "pause", "silence", "failed", "hung", "p99 get", "p99 put", "whole")
	for _, r := range s.rows {
		verdict := "ok"
		if len(r.failures) > 0 {
			verdict = "FAIL"
		}
		pair := func(op string) string { return ms(r.calm.P99[op]) + "→" + ms(r.fault.P99[op]) }
		fmt.Fprintf(&b, "\n%-16s %8.1f %7d %8s %8s %6d %5d %14s %14s %8s %s",
			r.name, r.lasted.Seconds(), r.calm.Operations+r.fault.Operations, ms(r.fault.Longest), ms(r.fault.Silence),
			len(r.fault.Failed)+len(r.calm.Failed), len(r.fault.Hung)+len(r.calm.Hung), pair("get"), pair("put"), ms(r.recovered), verdict)
	}
	return b.String()
}

// closeReport completes and prints the report. It returns an error if the run failed.
func (s *scene) close(err error) error {
	for _, r := range s.rows {
		for _, f := range r.failures {
			s.page.Fail(r.name, f)
		}
	}
	if len(s.rows) > 0 {
		s.page.Say("%s", s.table())
	}
	if n := s.survived.Load(); n > 0 {
		s.page.Checked("no leaks in nodes that survived a fault (%d checks)", n)
	}
	if s.load != nil {
		s.page.Done(report.Of(s.load))
	}
	return s.page.Close(s.summary, err)
}

// printLogTails prints the end of each node's log to standard error.
func (s *scene) diagnose() {
	for _, m := range s.fleet.all() {
		fmt.Fprintf(os.Stderr, "--- %s\n%s\n", m.host.Name, tail(m.logPath(), 1500))
	}
}
