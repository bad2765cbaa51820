package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/cluster/operations"
	"holdfast/internal/wait"
)

// pollStatus fetches the cluster status and passes it to fn. If repeat is set, it keeps polling
// until fn returns true or ctx is canceled. Transient errors do not stop the polling, because the
// watched operation is still running in the cluster.
func (s *session) pollStatus(ctx context.Context, repeat bool, fn func(*operations.Status) (done bool, err error)) error {
	lastMessage := ""
	for {
		st, err := s.client.status(ctx)
		var apiErr *apiError
		switch {
		case ctx.Err() != nil && repeat:
			return nil
		case err != nil && (!repeat || errors.As(err, &apiErr) && apiErr.isPermanent()):
			return err
		case err != nil:
			if text := err.Error(); text != lastMessage && !s.json {
				lastMessage = text
				fmt.Fprintf(s.out, "%s; retrying\n", text)
			}
		default:
			lastMessage = ""
			if done, err := fn(&st); done || err != nil || !repeat {
				return err
			}
		}
		if wait.Sleep(ctx, s.interval) != nil {
			return nil
		}
	}
}

// errInterrupted is returned when the user interrupts a wait, so that scripts do not mistake the
// interruption for completion.
var errInterrupted = errors.New("interrupted; the operation continues in the cluster (run the command again to follow its progress)")

// waitUntil polls the cluster status until fn reports that it is done. It returns errInterrupted if
// ctx is canceled first.
func (s *session) waitUntil(ctx context.Context, fn func(*operations.Status) (done bool, err error)) error {
	ended := false
	err := s.pollStatus(ctx, true, func(st *operations.Status) (done bool, err error) {
		ended, err = fn(st)
		return ended, err
	})
	if err == nil && !ended {
		return errInterrupted
	}
	return err
}

// progressLine displays a single line of progress. On a terminal, each update overwrites the
// previous one. Otherwise, a new line is printed whenever the text changes.
type progressLine struct {
	s    *session
	last string
}

func (p *progressLine) show(text string) {
	switch {
	case p.s.out.terminal:
		p.s.out.replaceLine(text)
	case text != p.last:
		fmt.Fprintln(p.s.out, text)
	}
	p.last = text
}

// finish ends the progress line, so that later output does not overwrite it.
func (p *progressLine) finish() {
	if p.s.out.terminal && p.last != "" {
		fmt.Fprintln(p.s.out)
	}
}

// rateWindow is the length of the sliding window over which rates are averaged.
const rateWindow = time.Minute

// rateEstimator estimates the rate of progress from samples of the remaining work.
type rateEstimator struct{ samples []rateSample }

type rateSample struct {
	at   time.Time
	left int64
}

// observe records the amount of remaining work and returns how much that amount decreases per
// second. ok is false if the rate is not known yet.
func (e *rateEstimator) observe(now time.Time, remaining int64) (rate float64, ok bool) {
	e.samples = append(e.samples, rateSample{now, remaining})
	for len(e.samples) > 2 && now.Sub(e.samples[0].at) > rateWindow {
		e.samples = e.samples[1:]
	}
	first := e.samples[0]
	seconds := now.Sub(first.at).Seconds()
	if seconds <= 0 || remaining >= first.left {
		return 0, false
	}
	return float64(first.left-remaining) / seconds, true
}

// estimateTimeLeft returns the time needed to finish the remaining work at the given rate per
// second.
func estimateTimeLeft(remaining int64, rate float64) time.Duration {
	return time.Duration(min(float64(remaining)/rate, 1e9) * float64(time.Second))
}
