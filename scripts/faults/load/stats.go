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
	mu  sync.Mutex
	now *tally
}

// phaseStats holds the statistics of one phase.
type tally struct {
	name        string
	begin       time.Time
	took        map[string][]time.Duration // per operation through healthy nodes, including retries
	errors      map[string]int             // failed attempts by error, with those on faulty nodes labeled separately
	failed      []string                   // operations that never got a definite response
	hung        []string
	attempts    int // highest number of attempts for one operation
	longest     time.Duration
	longestWhat string
	lastDone    time.Time
	silence     time.Duration // longest time without a completed operation
}

func newTally(name string) *tally {
	now := time.Now()
	return &tally{name: name, begin: now, lastDone: now, took: map[string][]time.Duration{}, errors: map[string]int{}}
}

func newStats() *stats { return &stats{now: newTally("set up")} }

// recordAttempt records one request. The condition is the node's worst while the request was in
// flight.
func (s *stats) attempt(op string, took time.Duration, out outcome, front *Front, how Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if out.verdict == unclear {
		what := Label(out.err)
		if how != Well {
			what += " (faulty node)"
		}
		s.now.errors[what]++
	}
	if took >= attemptTimeout() && how <= Cut {
		s.now.hung = append(s.now.hung, fmt.Sprintf("%s through %s", op, front.Name))
	}
}

// recordOperation records the result of an operation after all of its attempts.
func (s *stats) operation(op string, begin time.Time, story []string, out outcome, stubborn bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stubborn {
		return // no guarantees apply to a pinned operation; only its attempts count
	}
	t, now := s.now, time.Now()
	took := now.Sub(begin)
	if out.verdict == unclear {
		t.failed = append(t.failed, fmt.Sprintf("%s: %v", op, out.err))
	} else {
		t.silence = max(t.silence, now.Sub(t.lastDone))
		t.lastDone = now
		t.took[op] = append(t.took[op], took)
	}
	t.attempts = max(t.attempts, len(story))
	if took > t.longest {
		if len(story) > toldAttempts {
			story = append([]string{fmt.Sprintf("%d attempts, ending with", len(story))}, story[len(story)-toldAttempts:]...)
		}
		t.longest, t.longestWhat = took, fmt.Sprintf("%s started at %+dms: %s", op, begin.Sub(t.begin).Milliseconds(), strings.Join(story, ", "))
	}
}

// maxReportedAttempts is the number of attempts that are listed for the slowest operation.
const toldAttempts = 6

// startPhase starts a new phase and returns the report for the previous one.
func (s *stats) phase(name string) Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.now
	s.now = newTally(name)
	r := Report{
		Name: t.name, Lasted: time.Since(t.begin), Failed: t.failed, Hung: t.hung, Errors: t.errors, Attempts: t.attempts,
		Longest: t.longest, LongestWhat: t.longestWhat, Silence: t.silence, P99: map[string]time.Duration{},
	}
	for op, all := range t.took {
		r.Operations += len(all)
		slices.Sort(all)
		r.P99[op] = all[(len(all)*99+99)/100-1]
	}
	return r
}

// Report holds the statistics of one phase.
type Report struct {
	Name       string
	Lasted     time.Duration
	Operations int      // operations with a definite response
	Failed     []string // operations without one, despite retries
	Hung       []string // requests that exceeded attemptTimeout
	Errors     map[string]int
	Attempts   int
	// Longest is the highest latency of an operation, including retries. It is the longest pause
	// that a user would have seen.
	Longest     time.Duration
	LongestWhat string
	Silence     time.Duration // longest time without a completed operation
	P99         map[string]time.Duration
}

// FormatErrors returns the errors and their counts, most frequent first.
func (r *Report) ErrorsText() string {
	names := slices.SortedFunc(maps.Keys(r.Errors), func(a, b string) int { return r.Errors[b] - r.Errors[a] })
	for i, n := range names {
		names[i] = fmt.Sprintf("%d× %s", r.Errors[n], n)
	}
	return strings.Join(names, ", ")
}
