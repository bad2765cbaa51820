package display

import (
	"fmt"
	"time"
)

// ThrottledProgress displays progress that changes too often to print every update. It is not safe
// for concurrent use.
type ThrottledProgress struct {
	screen      *Screen
	quiet       bool
	Start, last time.Time
}

// NewThrottledProgress returns a progress display on s. If quiet is set, it displays nothing.
func NewThrottledProgress(s *Screen, quiet bool) *ThrottledProgress {
	now := time.Now()
	return &ThrottledProgress{screen: s, quiet: quiet, Start: now, last: now}
}

// Show displays the result of format, unless the previous update was too recent.
func (p *ThrottledProgress) Show(format func() string) {
	every := progressInterval
	if p.screen.Terminal {
		every = 200 * time.Millisecond
	}
	if p.quiet || time.Since(p.last) < every {
		return
	}
	p.last = time.Now()
	if p.screen.Terminal {
		p.screen.ReplaceLine(format())
	} else {
		fmt.Fprintln(p.screen, format())
	}
}

// Finish erases the progress from a terminal.
func (p *ThrottledProgress) Finish() {
	if !p.quiet && p.screen.Terminal {
		p.screen.ReplaceLine("")
	}
}

// rateWindow is the length of the sliding window over which rates are averaged.
const rateWindow = time.Minute

// RateEstimator estimates the rate of progress from samples of the remaining work.
type RateEstimator struct{ samples []rateSample }

type rateSample struct {
	at   time.Time
	left int64
}

// Observe records the amount of remaining work and returns how much that amount decreases per
// second. ok is false if the rate is not known yet.
func (e *RateEstimator) Observe(now time.Time, remaining int64) (rate float64, ok bool) {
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

// EstimateTimeLeft returns the time needed to finish the remaining work at the given rate per
// second.
func EstimateTimeLeft(remaining int64, rate float64) time.Duration {
	return time.Duration(min(float64(remaining)/rate, 1e9) * float64(time.Second))
}

// progressInterval is the time between progress lines when the output is not a terminal.
const progressInterval = 30 * time.Second
