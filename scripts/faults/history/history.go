package history

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// History is a log of requests and their responses.
type History struct {
	mu    sync.Mutex
	begin time.Time
	ops   []porcupine.Operation
	seen  map[uint32]bool // values that were read or whose write was acknowledged
}

// never is the end time of an operation with an unknown outcome.
const never = math.MaxInt64

func newHistory() *History { return &History{begin: time.Now(), seen: map[uint32]bool{}} }

func (h *History) now() int64 { return int64(time.Since(h.begin)) }

// add records an operation that started at startTime and has just returned.
func (h *History) add(client int, in input, out output, startTime int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	end := h.now()
	switch {
	case out.unknown && (in.kind == get || in.kind == getVersion || in.sealed.kind == sealedGet):
		return // a read without a result carries no information
	case out.unknown:
		end = never
	case in.kind == get:
		h.seen[out.value] = true
	default:
		h.seen[in.value] = true
	}
	h.ops = append(h.ops, porcupine.Operation{ClientId: client, Input: in, Output: out, Call: startTime, Return: end})
}

// annotateAndPrune annotates each write with the position of its version in the final listing. It
// also drops the writes that cannot have been applied. Such a write has an unknown outcome, and its
// version was neither observed by a client nor included in the final listing.
func (h *History) annotateAndPrune() {
	listed := map[uint32]finalPosition{}
	for i := range h.ops {
		at := finalPosition{}
		for s := h.ops[i].Output.(output).stack; s != ""; s = s[:len(s)-4] {
			if v := top(s[len(s)-4:]); v == deleteMarker {
				at.markers++
			} else {
				at.rank++
				listed[v] = at
			}
		}
	}
	kept := h.ops[:0]
	for _, op := range h.ops {
		in, out := op.Input.(input), op.Output.(output)
		in.position = listed[in.value]
		if out.unknown && in.value != 0 && in.position == (finalPosition{}) && !h.seen[in.value] {
			continue
		}
		op.Input = in
		kept = append(kept, op)
	}
	h.ops = kept
}

// Result holds statistics about a linearizability check.
type Result struct {
	Operations, Unknown, Keys int
	Rotations                 int // successful key rotations
	Took                      time.Duration
}

// checkTimeout limits the search. A search that times out is inconclusive and counts as a failure.
const checkTimeout = 10 * time.Minute

// check searches for a valid linearization of the history. If there is none, it writes an HTML
// visualization of the counterexample to htmlPath.
func (h *History) check(htmlPath string) (Result, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.annotateAndPrune()
	v := Result{Operations: len(h.ops)}
	keys := map[string]bool{}
	for i := range h.ops {
		keys[h.ops[i].Input.(input).key] = true
		if h.ops[i].Return == never {
			v.Unknown++
		}
		if h.ops[i].Input.(input).sealed.kind == sealedRotate && h.ops[i].Output == (output{}) {
			v.Rotations++
		}
	}
	v.Keys = len(keys)
	began := time.Now()
	result, info := porcupine.CheckOperationsVerbose(model, h.ops, checkTimeout)
	v.Took = time.Since(began)
	switch result {
	case porcupine.Ok:
		return v, nil
	case porcupine.Unknown:
		return v, fmt.Errorf("history: linearizability check of %d operations timed out after %s", v.Operations, checkTimeout)
	}
	if err := porcupine.VisualizePath(model, info, htmlPath); err != nil {
		return v, fmt.Errorf("history: not linearizable; cannot write the visualization: %w", err)
	}
	return v, fmt.Errorf("history: not linearizable; see %s for the counterexample", htmlPath)
}
