// Package metatest provides an in-memory metadata service for testing higher layers. It runs the
// real state machines sequentially, without Raft.
package metatest

import (
	"context"
	"sync"

	"holdfast/internal/kind"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

// Groups is a set of in-memory state machines. It is safe for concurrent use.
type Groups struct {
	mu       sync.Mutex
	stores   []*fsm.MapStore
	index    uint64
	term     uint64
	fail     func(cmd *metapb.Command) error
	queryErr error
	posted   func(group uint32, events []fsm.EventRecord)
}

// OnEvents registers fn to be called with new events, like replica.Config.OnEvents.
func (g *Groups) OnEvents(fn func(group uint32, events []fsm.EventRecord)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.posted = fn
}

// eventRecorder is a store that records the events that a command writes.
type eventRecorder struct {
	*fsm.MapStore
	posted []fsm.EventRecord
}

// Set implements fsm.Store.
func (r *eventRecorder) Set(key, value []byte) error {
	if fsm.IsEventKey(key) {
		r.posted = append(r.posted, fsm.EventRecord{Key: key, Value: value})
	}
	return r.MapStore.Set(key, value)
}

// New returns a service with the system group and n object groups.
func New(n int) *Groups {
	g := &Groups{}
	for range n + 1 {
		g.stores = append(g.stores, fsm.NewMapStore())
	}
	return g
}

// FailCommands registers fn to be called before every command. If fn returns an error, Apply skips
// the command and returns that error.
func (g *Groups) FailCommands(fn func(cmd *metapb.Command) error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.fail = fn
}

// FailQueries makes every query fail with err. A nil err restores normal behavior.
func (g *Groups) FailQueries(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queryErr = err
}

// SwitchHistory continues with the state of other in a new term. other must not be used afterward.
func (g *Groups) SwitchHistory(other *Groups) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stores, g.index, g.term = other.stores, other.index, g.term+1
}

// ForkTerm is like SwitchHistory, but keeps the term, as a restored snapshot of a leader's memory does.
func (g *Groups) ForkTerm(other *Groups) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stores, g.index = other.stores, other.index
}

// Groups returns the number of object groups.
func (g *Groups) Groups() uint32 { return uint32(len(g.stores) - 1) }

// Apply applies a command. If the state machine rejects it, the error has the corresponding kind.
func (g *Groups) Apply(_ context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.fail != nil {
		if err := g.fail(cmd); err != nil {
			return nil, err
		}
	}
	g.index++
	s := &eventRecorder{MapStore: g.stores[group]}
	res, err := fsm.Apply(s, group, g.index, cmd)
	g.stores[group].Observe(cmd, res)
	if g.posted != nil && len(s.posted) > 0 {
		g.posted(group, s.posted)
	}
	if err == nil && res.Kind != 0 {
		err = kind.New(kind.Kind(res.Kind), "%s", res.Message)
	}
	return res, err
}

// Query runs a query on a group's state.
func (g *Groups) Query(_ context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.queryErr != nil {
		return nil, g.queryErr
	}
	a, err := fsm.Answer(g.stores[group], group, q)
	if err == nil && a.Kind != 0 {
		err = kind.New(kind.Kind(a.Kind), "%s", a.Message)
	} else if err == nil {
		a.Term = g.term
	}
	return a, err
}
