package links

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/cluster/operations"
	"holdfast/internal/wait"
)

// Deadline is how long after the start of a fault requests may still fail.
const Deadline = 10 * time.Second

const (
	// observeDuration is the minimum time that a fault lasts after the deadline.
	observeDuration = 15 * time.Second
	// roundInterval is the time between two rounds of requests through all nodes.
	roundInterval = time.Second
	// statusInterval is the time between two polls of the status on all nodes.
	statusInterval = 5 * time.Second
	// settleTimeout is how long a drain may take, and how long the cluster may take to return to
	// the repaired links.
	settleTimeout = 3 * time.Minute
	// objectCount is the number of objects that the requests overwrite and read. Overwriting keeps
	// most of them out of the read cache.
	objectCount = 16
	// objectSize is large enough for two data shards.
	objectSize = 132_000
	// maxErrors is the number of violations that a trial describes.
	maxErrors = 8
)

// Node sends requests to one node, without retries.
type Node interface {
	Name() string
	// CheckReady returns the reason why the node is not ready, or nil.
	CheckReady(ctx context.Context) error
	Status(ctx context.Context) (*Status, error)
	Put(ctx context.Context, key string, body []byte) error
	Get(ctx context.Context, key string) ([]byte, error)
	List(ctx context.Context) error
}

// Trial injects one fault into a healthy cluster, and checks the conditions in the package comment.
type Trial struct {
	Fault   Fault
	Network Network
	Nodes   []Node
	// Deadline is the package's Deadline, or longer on a slow machine. It is also the timeout of a
	// request.
	Deadline time.Duration
	// Missed handles a violation that a slow machine can cause whatever the deadline, because the
	// nodes have fixed timeouts. It returns nil to tolerate it, like limit.Missed.
	Missed func(format string, args ...any) error
	// StartDrain, if set, starts to drain the node named Leaving just before the fault. Unless a
	// node is isolated, the fault lasts until the drain has finished.
	StartDrain func(context.Context) error
	Leaving    string

	began time.Time
	turn  atomic.Int64 // selects the object of a request

	mu         sync.Mutex
	result     Result
	violations []error
}

// Result holds the measurements of a trial. Times are relative to the start of the fault.
type Result struct {
	// Requests counts the requests through ready nodes, Failed those that failed, and FailedLate
	// those that failed although they started after the deadline.
	Requests, Failed, FailedLate int
	LastFailure                  time.Duration // start of the last request that failed
	Slowest                      time.Duration // longest successful request that started after the deadline
	MinReady, Nodes              int           // fewest ready nodes after the deadline, and all nodes
	Lasted, Recovered            time.Duration // end of the fault, and of the reports of broken links
}

func (r Result) String() string {
	last := ""
	if r.Failed > 0 {
		last = fmt.Sprintf(" (the last started at %.1f s, %d after the deadline)", r.LastFailure.Seconds(), r.FailedLate)
	}
	return fmt.Sprintf("%d requests, %d failed%s, slowest %.1f s; at least %d of %d nodes ready; repaired at %.0f s, recovered at %.0f s",
		r.Requests, r.Failed, last, r.Slowest.Seconds(), r.MinReady, r.Nodes, r.Lasted.Seconds(), r.Recovered.Seconds())
}

// Run runs the trial, and repairs the network. The error describes the first violations.
func (t *Trial) Run(ctx context.Context) (Result, error) {
	for range objectCount {
		if err := t.put(ctx, t.Nodes[0]); err != nil {
			return Result{}, fmt.Errorf("links: write before the fault: %w", err)
		}
	}
	if t.StartDrain != nil {
		if err := t.StartDrain(ctx); err != nil {
			return Result{}, fmt.Errorf("links: drain %s: %w", t.Leaving, err)
		}
	}
	end, err := t.Fault.Inject(ctx, t.Network)
	if err != nil {
		return Result{}, err
	}
	t.began, t.result = time.Now(), Result{MinReady: len(t.Nodes), Nodes: len(t.Nodes)}
	sending, stop := context.WithCancel(ctx)
	var rounds sync.WaitGroup
	rounds.Go(func() {
		for ; sending.Err() == nil; _ = wait.Sleep(sending, roundInterval) {
			rounds.Go(func() { t.sendRound(ctx) })
		}
	})
	t.watchFault(ctx)
	lasted := time.Since(t.began)
	if err = end(); err == nil {
		t.awaitRecovery(ctx)
	}
	recovered := time.Since(t.began)
	stop()
	rounds.Wait()
	t.result.Lasted, t.result.Recovered = lasted, recovered
	return t.result, errors.Join(append(t.violations, err, ctx.Err())...)
}

// violate records a violation at the given time.
func (t *Trial) violate(at time.Time, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.violations) < maxErrors {
		t.violations = append(t.violations, fmt.Errorf("at %.1f s: %s", at.Sub(t.began).Seconds(), fmt.Sprintf(format, args...)))
	}
}

// miss is like violate, for a violation that Missed may tolerate.
func (t *Trial) miss(at time.Time, format string, args ...any) {
	if err := t.Missed(format, args...); err != nil {
		t.violate(at, "%v", err)
	}
}

// onReadyNodes calls fn concurrently for each node as soon as the node reports that it is ready. It
// returns an error for each of the other nodes.
func (t *Trial) onReadyNodes(ctx context.Context, fn func(i int, n Node)) (unready []error) {
	unready = make([]error, len(t.Nodes))
	var all sync.WaitGroup
	for i, n := range t.Nodes {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, t.Deadline)
			defer cancel()
			if err := n.CheckReady(ctx); err != nil {
				unready[i] = fmt.Errorf("%s: %w", n.Name(), err)
				return
			}
			fn(i, n)
		})
	}
	all.Wait()
	return slices.DeleteFunc(unready, func(err error) bool { return err == nil })
}

// sendRound sends a PUT, a GET and a listing through each ready node.
func (t *Trial) sendRound(ctx context.Context) {
	start := time.Now()
	unready := t.onReadyNodes(ctx, func(_ int, n Node) {
		var all sync.WaitGroup
		all.Go(func() { t.send(ctx, "PUT", n, t.put) })
		all.Go(func() { t.send(ctx, "GET", n, t.get) })
		t.send(ctx, "a listing", n, func(ctx context.Context, n Node) error { return n.List(ctx) })
		all.Wait()
	})
	if start.Sub(t.began) <= t.Deadline {
		return
	}
	ready := len(t.Nodes) - len(unready)
	if 2*ready <= len(t.Nodes) {
		t.miss(start, "only %d of %d nodes are ready: %v", ready, len(t.Nodes), unready)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result.MinReady = min(t.result.MinReady, ready)
}

// send sends one request and records its outcome.
func (t *Trial) send(ctx context.Context, name string, n Node, request func(context.Context, Node) error) {
	ctx, cancel := context.WithTimeout(ctx, t.Deadline)
	defer cancel()
	start := time.Now()
	err := request(ctx, n)
	took, late := time.Since(start), start.Sub(t.began) > t.Deadline
	if err != nil && late || errors.Is(err, errCorrupt) {
		t.violate(start, "%s through %s, which is ready, failed after %.1f s: %v", name, n.Name(), took.Seconds(), err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	r := &t.result
	r.Requests++
	switch {
	case err != nil:
		r.Failed, r.LastFailure = r.Failed+1, max(r.LastFailure, start.Sub(t.began))
		if late {
			r.FailedLate++
		}
	case late:
		r.Slowest = max(r.Slowest, took)
	}
}

var errCorrupt = errors.New("the object has the wrong content")

// object returns the key and the content of an object. All versions of a key have the same content.
func object(turn int64) (key string, body []byte) {
	number := turn % objectCount
	return fmt.Sprint("links/", number), bytes.Repeat([]byte{byte(number)}, objectSize)
}

func (t *Trial) put(ctx context.Context, n Node) error {
	key, body := object(t.turn.Add(1))
	return n.Put(ctx, key, body)
}

func (t *Trial) get(ctx context.Context, n Node) error {
	key, want := object(t.turn.Load() + objectCount/2)
	got, err := n.Get(ctx, key)
	if err == nil && !bytes.Equal(got, want) {
		return errCorrupt
	}
	return err
}

// pollStatus returns the status on each node, or nil if the node is not ready or returns an error.
func (t *Trial) pollStatus(ctx context.Context) []*Status {
	all := make([]*Status, len(t.Nodes))
	t.onReadyNodes(ctx, func(i int, n Node) {
		ctx, cancel := context.WithTimeout(ctx, t.Deadline)
		defer cancel()
		start := time.Now()
		if s, err := n.Status(ctx); err == nil {
			all[i] = s
		} else if start.Sub(t.began) > t.Deadline {
			t.violate(start, "%s is ready but returns no status: %v", n.Name(), err)
		}
	})
	return all
}

// watchFault checks the status on the ready nodes, and returns when the fault has lasted long
// enough.
func (t *Trial) watchFault(ctx context.Context) {
	f := &t.Fault
	unnamed, named := make([]error, len(t.Nodes)), make([]bool, len(t.Nodes))
	lost := map[[2]string]bool{} // by the node that reported it, and drive
	draining := t.StartDrain != nil && f.Isolated == ""
	_ = wait.Sleep(ctx, t.Deadline-statusInterval)
	for (draining || time.Since(t.began) < t.Deadline+observeDuration) && wait.Sleep(ctx, statusInterval) == nil {
		start := time.Now()
		for i, s := range t.pollStatus(ctx) {
			if unnamed[i] = nil; s == nil {
				continue
			}
			name := t.Nodes[i].Name()
			// A flapping link need not be reported all the time.
			if err := f.checkNamed(s); err == nil {
				named[i] = true
			} else if !f.flaps || !named[i] {
				unnamed[i] = err
			}
			if err := f.checkUnaffected(s); err != nil {
				t.miss(start, "status on %s: %v", name, err)
			}
			for _, d := range s.Drives {
				key := [2]string{name, d.ID}
				if lost[key] && d.State == operations.StateActive {
					t.violate(start, "status on %s: drive %s of %s was lost, and is active again during the fault", name, d.ID, d.Node)
				}
				lost[key] = d.State == operations.StateGone
			}
			draining = draining && !s.isDrained(t.Leaving)
		}
		if draining && start.Sub(t.began) > t.Deadline+settleTimeout {
			t.violate(start, "%s is not drained", t.Leaving)
			break
		}
	}
	for i, err := range unnamed {
		if err != nil {
			t.violate(time.Now(), "status on %s: %v", t.Nodes[i].Name(), err)
		}
	}
}

// awaitRecovery waits until every node is ready and reports no broken link.
func (t *Trial) awaitRecovery(ctx context.Context) {
	for end := time.Now().Add(settleTimeout); wait.Sleep(ctx, statusInterval) == nil; {
		all := t.pollStatus(ctx)
		i := slices.IndexFunc(all, func(s *Status) bool { return s == nil || len(s.Links) > 0 })
		if i < 0 {
			return
		}
		if time.Now().After(end) {
			t.violate(time.Now(), "%s after the repair, %s is not ready or still reports broken links: %+v", settleTimeout, t.Nodes[i].Name(), all[i])
			return
		}
	}
}
