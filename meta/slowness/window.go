package slowness

import (
	"slices"
	"time"
)

// Window holds the most recent latency samples for a drive.
type Window struct {
	last [latencySamples]time.Duration
	n    int
	Tick uint64 // tick of the newest sample
}

// latencySamples is the size of the window. Only the lowest sample counts, so that a brief spike
// does not mark a node as slow.
const latencySamples = 4

// WithSample returns a copy of the window with one more sample.
func (w Window) WithSample(latency time.Duration, tick uint64) Window {
	w.last[w.n%latencySamples] = max(latency, 1)
	w.n++
	w.Tick = tick
	return w
}

// Minimum returns the lowest sample, or 0 if the window is not yet full.
func (w Window) Minimum() time.Duration { return slices.Min(w.last[:]) }
