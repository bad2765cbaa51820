package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/cluster/operate"
	"holdfast/internal/beat"
)

// pollStatus fetches the cluster status and passes it to fn. If repeat is set, it keeps polling
// until fn reports that it is done or ctx is canceled. Transient errors are then retried, because
// the operation being watched continues in the cluster.
func (s *session) look(ctx context.Context, again bool, use func(*operate.Status) (done bool, err error)) error {
	complained := ""
	for {
		st, err := s.client.status(ctx)
		var told *apiError
		switch {
		case ctx.Err() != nil && again:
			return nil
		case err != nil && (!again || errors.As(err, &told) && told.final()):
			return err
		case err != nil:
			if text := err.Error(); text != complained && !s.json {
				complained = text
				fmt.Fprintf(s.out, "%s; retrying\n", text)
			}
		default:
			complained = ""
			if done, err := use(&st); done || err != nil || !again {
				return err
			}
		}
		if beat.Pause(ctx, s.interval) != nil {
			return nil
		}
	}
}

// errInterrupted is returned when the user interrupts a wait, so that scripts do not mistake the
// interruption for completion.
var errInterrupted = errors.New("interrupted; the operation continues in the cluster: run the command again to follow its progress")

// waitUntil polls the cluster status until fn reports that it is done. It returns errInterrupted if
// ctx is canceled first.
func (s *session) wait(ctx context.Context, use func(*operate.Status) (done bool, err error)) error {
	ended := false
	err := s.look(ctx, true, func(st *operate.Status) (done bool, err error) {
		ended, err = use(st)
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
func (p *progressLine) end() {
	if p.s.out.terminal && p.last != "" {
		fmt.Fprintln(p.s.out)
	}
}

// rateWindow is the length of the sliding window over which rates are averaged.
const paceWindow = time.Minute

// rateEstimator estimates the rate of progress from samples of the remaining work.
type pace struct{ seen []sample }

type sample struct {
	at   time.Time
	left int64
}

// observe records the amount of remaining work and returns the rate per second at which it is
// decreasing. ok is false if the rate is not known yet.
func (p *pace) add(at time.Time, left int64) (rate float64, ok bool) {
	p.seen = append(p.seen, sample{at, left})
	for len(p.seen) > 2 && at.Sub(p.seen[0].at) > paceWindow {
		p.seen = p.seen[1:]
	}
	first := p.seen[0]
	seconds := at.Sub(first.at).Seconds()
	if seconds <= 0 || left >= first.left {
		return 0, false
	}
	return float64(first.left-left) / seconds, true
}

// estimateTimeLeft returns the time needed to finish the remaining work at the given rate per
// second.
func timeLeft(left int64, rate float64) time.Duration {
	return time.Duration(min(float64(left)/rate, 1e9) * float64(time.Second))
}
