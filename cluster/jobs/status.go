package jobs

import (
	"cmp"
	"slices"
	"time"
)

// State is the state of a job.
type State string

// The states of a job, from best to worst. The package comment defines Stalled and Failing.
const (
	Idle    State = "idle"
	Running State = "running"
	Paused  State = "paused"
	Stalled State = "stalled"
	Failing State = "failing"
)

func (s State) severity() int { return slices.Index([]State{Running, Paused, Stalled, Failing}, s) }

// Status describes one job on one node, summed over the groups that it runs for there. Its JSON
// encoding is a stable interface.
type Status struct {
	Name  string `json:"name"`
	State State  `json:"state"`
	// Done and Total are the progress of the current runs. Total is 0 if it is unknown.
	Done  int64  `json:"done"`
	Total int64  `json:"total"`
	Unit  string `json:"unit"` // a singular noun, such as "object"
	// SecondsLeft is the estimated time left. It is 0 if unknown, and unless the state is Running.
	SecondsLeft int64 `json:"eta_seconds,omitempty"`
	// LastSuccess is when the job last finished some work without an error, since the node started.
	LastSuccess time.Time `json:"last_success,omitzero"`
	// Since is when a failing job began to fail, or when a stalled job last made progress.
	Since time.Time `json:"since,omitzero"`
	// LastError is the last error since the last successful step. It can be set in any state.
	LastError string `json:"last_error,omitempty"`
}

// Merge combines the statuses of one job, for example from several nodes. The result has the worst
// state, with the Since and LastError of the status that has been in that state the longest.
func Merge(all ...Status) Status {
	sum, totalKnown := Status{State: Idle}, true
	for _, s := range all {
		if cmp.Or(s.State.severity()-sum.State.severity(), sum.Since.Compare(s.Since)) > 0 {
			sum.State, sum.Since, sum.LastError = s.State, s.Since, cmp.Or(s.LastError, sum.LastError)
		}
		if s.LastSuccess.After(sum.LastSuccess) {
			sum.LastSuccess = s.LastSuccess
		}
		sum.Name, sum.Unit, sum.LastError = s.Name, s.Unit, cmp.Or(sum.LastError, s.LastError)
		sum.Done, sum.Total, sum.SecondsLeft = sum.Done+s.Done, sum.Total+s.Total, max(sum.SecondsLeft, s.SecondsLeft)
		totalKnown = totalKnown && s.Total >= s.Done
	}
	if !totalKnown {
		sum.Total = 0
	}
	if !totalKnown || sum.State != Running {
		sum.SecondsLeft = 0
	}
	return sum
}

const (
	// A task is failing after minFailures failures that span failingAfter. An election or the
	// restart of a node causes errors for a much shorter time.
	minFailures, failingAfter = 3, 5 * time.Minute
	// minEstimateTime is how long the rate of a task is measured before the time left is estimated.
	minEstimateTime = 10 * time.Second
)

// failures describes the failures of a task since its last successful step.
type failures struct {
	count       int
	first, last time.Time
	message     string
}

func (f *failures) add(err error) {
	f.count, f.last, f.message = f.count+1, time.Now(), err.Error()
	f.first = cmp.Or(f.first, f.last)
}

// progress describes the work that a task has in progress. It is zero if there is none.
type progress struct {
	done, total int64
	changed     time.Time // when the task last made progress
	reported    bool      // the current step has made progress
	began       time.Time // start of the period over which the rate is measured
	doneBefore  int64     // value of done at that time
}

func (p *progress) advance(done int64) {
	now := time.Now()
	if p.began.IsZero() || done < p.done {
		p.began, p.doneBefore = now, done
	}
	p.done, p.changed, p.reported = done, now, true
}

func (p *progress) secondsLeft() int64 {
	elapsed := time.Since(p.began)
	if p.began.IsZero() || elapsed < minEstimateTime || p.done == p.doneBefore {
		return 0
	}
	return int64(elapsed.Seconds() * float64(max(0, p.total-p.done)) / float64(p.done-p.doneBefore))
}

func (j *job) status() Status {
	paused := j.Paused != nil && j.Paused()
	j.mu.Lock()
	defer j.mu.Unlock()
	var all []Status
	for t := range j.tasks {
		all = append(all, t.status(paused))
	}
	return Merge(append(all, Status{Name: j.Name, Unit: j.Unit, LastSuccess: j.lastSuccess})...)
}

func (t *task) status(paused bool) Status {
	p, f := &t.progress, &t.failures
	s := Status{State: Idle, Done: p.done, Total: p.total, LastError: f.message}
	lastActive := cmp.Or(p.changed, t.stepBegan)
	// A step can take days, so sustained progress counts as a recovery until the next failure.
	recovered := p.reported && min(p.changed.Sub(t.stepBegan), p.changed.Sub(f.last)) >= failingAfter
	switch {
	case paused || t.paused && !p.reported:
		s.State = Paused
	case f.count >= minFailures && f.last.Sub(f.first) >= failingAfter && !recovered:
		s.State, s.Since = Failing, f.first
	case t.waiting == 0 && !lastActive.IsZero() && time.Since(lastActive) >= t.StallAfter:
		s.State, s.Since = Stalled, lastActive
	case t.waiting > 0 || !p.changed.IsZero():
		s.State, s.SecondsLeft = Running, p.secondsLeft()
	}
	return s
}
