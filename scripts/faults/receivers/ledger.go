// Package receivers provides event receivers and replication targets with injectable failures, for
// checking what a server delivers to them and reports about them.
//
//	Ledger    records the acknowledged changes of each key, in order
//	Receiver  is a real or emulated server that receives events or objects and supports each failure Mode
//	Inbox     records the events that a receiver has received
//	Program   controls a server process that can be killed, paused and slowed down
package receivers

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Change is an acknowledged modification of a key.
type Change struct {
	Key     string
	Event   string // event name, as it appears in notifications
	Version string
	Number  int // sequence number; starts at 1 and increases with each change to the key
	// Started is when the request was sent, and Acked is when the response was received.
	Started, Acked time.Time
}

// Event names.
const (
	Put     = "ObjectCreated:Put"
	Tagged  = "ObjectTagging:Put"
	Deleted = "ObjectRemoved:DeleteMarkerCreated"
)

func (c Change) String() string {
	return fmt.Sprintf("%s of %s, version %s, %s ago", c.Event, c.Key, c.Version, time.Since(c.Acked).Round(time.Millisecond))
}

// Ledger records the changes that clients have made. It is safe for concurrent use.
type Ledger struct {
	mu     sync.Mutex
	all    map[string][]Change // by key
	latest map[string]Change   // most recently started change per key, even if unacknowledged
}

func (l *Ledger) recordStarted(c Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.latest == nil {
		l.latest = map[string]Change{}
	}
	l.latest[c.Key] = c
}

// ChangesAfter returns the changes that were made to c.Key after c. The result includes any change
// that has not been acknowledged yet.
func (l *Ledger) ChangesAfter(c Change) []Change {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := append(slices.Clone(l.all[c.Key]), l.latest[c.Key])
	return slices.DeleteFunc(all, func(one Change) bool { return one.Number <= c.Number })
}

func (l *Ledger) recordAcked(c Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[string][]Change{}
	}
	l.all[c.Key] = append(l.all[c.Key], c)
}

// ChangesByKey returns a snapshot of the acknowledged changes, by key.
func (l *Ledger) ChangesByKey() map[string][]Change {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string][]Change{}
	for key, changes := range l.all {
		all[key] = changes[:len(changes):len(changes)] // safe to share, because entries are immutable
	}
	return all
}

// Topic is the name of the list, subject or topic that receives the events.
const Topic = "events"

// Mode selects the behavior of a receiver.
type Mode int

// Receiver modes.
const (
	Healthy Mode = iota
	Down
	Hanging
	Full
	Rejecting
	Slow
	NumModes
)

func (m Mode) String() string {
	return [...]string{"works", "gone", "hanging", "full", "refusing", "slow"}[m]
}

// IsUnreachable reports whether a receiver in this mode does not respond. Such a receiver cannot
// accept changes or be inspected.
func (m Mode) IsUnreachable() bool { return m == Down || m == Hanging }

// Receiver is a destination for events or replicated objects. Tests can inject faults into it.
type Receiver interface {
	// SetMode switches the receiver to the given mode.
	SetMode(ctx context.Context, mode Mode) error
	// Missing returns the subset of the changes that the receiver has not received. It must not be
	// called while the receiver is unreachable.
	Missing(ctx context.Context, changesByKey map[string][]Change) ([]Change, error)
}
