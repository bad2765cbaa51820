package load

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// stats collects request statistics for each phase of a run.
type stats struct {
	mu      sync.Mutex
	current *phaseStats
}

// phaseStats holds the statistics of one phase.
type phaseStats struct {
	name          string
	begin         time.Time
	latencies     map[string][]time.Duration // latencies by operation name, for healthy nodes only, including retries
	errors        map[string]int             // failed attempts by error, with those on faulty nodes labeled separately
	failed        []string                   // operations that never got a definite response
	hung          []string
	attempts      int // highest number of attempts for one operation
	longest       time.Duration
	longestDetail string
	lastDone      time.Time
	longestStall  time.Duration // longest time without a completed operation
}

func newPhaseStats(name string) *phaseStats {
	now := time.Now()
	return &phaseStats{name: name, begin: now, lastDone: now, latencies: map[string][]time.Duration{}, errors: map[string]int{}}
}

func newStats() *stats { return &stats{current: newPhaseStats("set up")} }

// recordAttempt records one request. The caller passes the worst condition that the node was in
// during the request.
func (s *stats) recordAttempt(op string, elapsed time.Duration, out outcome, front *Front, condition Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if out.result == indeterminate {
		what := ErrorLabel(out.err)
		if condition != Healthy {
			what += " (faulty node)"
		}
		s.current.errors[what]++
	}
	if elapsed >= attemptTimeout() && condition <= Partitioned {
		s.current.hung = append(s.current.hung, fmt.Sprintf("%s through %s", op, front.Name))
	}
}

// recordOperation records the result of an operation after all of its attempts.
func (s *stats) recordOperation(op string, begin time.Time, attempts []string, out outcome, pinned bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pinned {
		return // an operation pinned to one node may fail, so only its individual attempts are recorded
	}
	t, now := s.current, time.Now()
	took := now.Sub(begin)
	if out.result == indeterminate {
		t.failed = append(t.failed, fmt.Sprintf("%s: %v", op, out.err))
	} else {
		t.longestStall = max(t.longestStall, now.Sub(t.lastDone))
		t.lastDone = now
		t.latencies[op] = append(t.latencies[op], took)
	}
	t.attempts = max(t.attempts, len(attempts))
	if took > t.longest {
		if len(attempts) > maxReportedAttempts {
			attempts = append([]string{fmt.Sprintf("%d attempts, ending with", len(attempts))}, attempts[len(attempts)-maxReportedAttempts:]...)
		}
		t.longest, t.longestDetail = took, fmt.Sprintf("%s started at %+dms: %s", op, begin.Sub(t.begin).Milliseconds(), strings.Join(attempts, ", "))
	}
}

// maxReportedAttempts is the number of attempts that are listed for the slowest operation.
const maxReportedAttempts = 6

// startPhase starts a new phase and returns the report for the previous one.
func (s *stats) startPhase(name string) Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.current
	s.current = newPhaseStats(name)
	r := Report{
		Name: t.name, Duration: time.Since(t.begin), Failed: t.failed, Hung: t.hung, Errors: t.errors, Attempts: t.attempts,
		Longest: t.longest, LongestDetail: t.longestDetail, LongestStall: t.longestStall, P99: map[string]time.Duration{},
	}
	for op, all := range t.latencies {
		r.Operations += len(all)
		slices.Sort(all)
		r.P99[op] = all[(len(all)*99+99)/100-1]
	}
	return r
}

// Report holds the statistics of one phase.
type Report struct {
	Name       string
	Duration   time.Duration
	Operations int      // operations with a definite response
	Failed     []string // operations that got no definite response despite retries
	Hung       []string // requests that exceeded attemptTimeout
	Errors     map[string]int
	Attempts   int
	// Longest is the highest latency of an operation, including retries. It is the longest pause
	// that a user would have seen.
	Longest       time.Duration
	LongestDetail string
	LongestStall  time.Duration // longest time without a completed operation
	P99           map[string]time.Duration
}

// FormatErrors returns the errors and their counts, most frequent first.
func (r *Report) FormatErrors() string {
	names := slices.SortedFunc(maps.Keys(r.Errors), func(a, b string) int { return r.Errors[b] - r.Errors[a] })
	for i, n := range names {
		names[i] = fmt.Sprintf("%d× %s", r.Errors[n], n)
	}
	return strings.Join(names, ", ")
}
