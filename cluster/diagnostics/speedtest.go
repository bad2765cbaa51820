package diagnostics

import (
	"context"
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/quantity"
)

// Step is one part of a speed test.
type Step string

// The steps of a speed test.
const (
	StepCPU     Step = "cpu"
	StepDrives  Step = "drives"
	StepNetwork Step = "network"
	StepObjects Step = "objects"
)

// Steps returns all steps in the order in which they run.
func Steps() []Step { return []Step{StepCPU, StepDrives, StepNetwork, StepObjects} }

const (
	// Limits on Options.Duration. The maximum is low enough for every step to finish within the
	// admin API's one-minute timeout.
	minDuration, maxDuration = 100 * time.Millisecond, 15 * time.Second
	// Limits on Options.ObjectSize. The minimum is large enough for objects to be stored as shards.
	// The maximum limits memory use, because each node holds one object in memory.
	minObjectSize, maxObjectSize = 16 << 10, 64 << 20
	// maxConcurrency is the upper limit for Options.Concurrency. It limits how much buffer memory a
	// test takes away from client requests.
	maxConcurrency = 64
	// maxRunIDLen is the maximum length in bytes of a run ID, which each lease keeps in memory.
	maxRunIDLen = 64
	// gracePeriod is how long operations in progress may continue after the end of a measurement.
	gracePeriod = 4 * time.Second
	// nextStepTimeout is how long nodes wait for the next step of a run before they accept a
	// different run.
	nextStepTimeout = 5 * time.Second
)

// Options holds the settings of a speed test.
type Options struct {
	// Duration is the length of each measurement.
	Duration time.Duration `json:"duration"`
	// ObjectSize is the size of the objects in bytes.
	ObjectSize int64 `json:"object_size"`
	// Concurrency is the number of requests that each node has in flight.
	Concurrency int `json:"concurrency"`
}

// Validate returns kind.InvalidArgument if a setting is out of range.
func (o Options) Validate() error {
	switch {
	case o.Duration < minDuration || o.Duration > maxDuration:
		return kind.New(kind.InvalidArgument, "duration must be between %s and %s, got %s", minDuration, maxDuration, o.Duration)
	case o.ObjectSize < minObjectSize || o.ObjectSize > maxObjectSize:
		return kind.New(kind.InvalidArgument, "size must be between %s and %s, got %s",
			quantity.FormatBytes(minObjectSize), quantity.FormatBytes(maxObjectSize), quantity.FormatBytes(o.ObjectSize))
	case o.Concurrency < 1 || o.Concurrency > maxConcurrency:
		return kind.New(kind.InvalidArgument, "concurrency must be between 1 and %d, got %d", maxConcurrency, o.Concurrency)
	}
	return nil
}

// timeout returns the longest time that the measurements of a step can take.
func (o Options) timeout(step Step) time.Duration {
	switch step {
	case StepNetwork:
		return o.Duration + 2*gracePeriod + maxRounds*(minRoundTime+roundGracePeriod)
	case StepObjects:
		return 2*o.Duration + 4*gracePeriod // PUT, GET, the deletion and the response
	}
	return o.Duration + 2*gracePeriod
}

// RunStep runs one step on all nodes that respond. The client chooses the run ID and uses it for
// all steps. RunStep returns kind.Conflict while another run is in progress. A run ends with its
// last step, when ctx is canceled, or when no step follows within a few seconds.
func (n *Node) RunStep(ctx context.Context, run string, step Step, o Options) (Report, error) {
	if err := o.Validate(); err != nil {
		return Report{}, err
	}
	if !slices.Contains(Steps(), step) {
		return Report{}, kind.New(kind.InvalidArgument, "step must be one of %v, got %q", Steps(), step)
	}
	if run == "" || len(run) > maxRunIDLen {
		return Report{}, kind.New(kind.InvalidArgument, "run ID must be 1 to %d characters long, got %d", maxRunIDLen, len(run))
	}
	nodes, skipped, err := n.acquireLeases(ctx, run, step, leaseTimeout+o.timeout(step))
	if err != nil {
		return Report{}, err
	}
	report := Report{Skipped: skipped}
	switch step {
	case StepCPU:
		n.testCPUs(ctx, nodes, o, &report)
	case StepDrives:
		n.testDrives(ctx, nodes, o, &report)
	case StepNetwork:
		n.testNetwork(ctx, nodes, o, &report)
	case StepObjects:
		n.testObjects(ctx, nodes, o, &report)
	}
	next := leaseRequest{Run: run, TTL: nextStepTimeout}
	if step == StepObjects || ctx.Err() != nil {
		next.TTL = 0
	}
	n.updateLeases(ctx, nodes, next)
	return report, ctx.Err()
}
