package operations

import (
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/trace"
)

// traceLease is how long a node keeps a session that is not being polled. The expiry stops the
// tracing overhead if the listener's node crashes.
const traceLease = 10 * time.Second

// tracePoll is a request for the next entries of a session. The receiver creates the session if it
// does not exist.
type tracePoll struct {
	Session string       `json:"session"`
	Filter  trace.Filter `json:"filter"`
	Stop    bool         `json:"stop,omitempty"` // end the session instead
}

type tracePollResponse struct {
	trace.Batch
	Subscribed bool `json:"subscribed,omitempty"` // this poll created the session
}

// traceSessions holds this node's subscriptions for listeners on other nodes. The hub limits their
// number.
type traceSessions struct {
	mu  sync.Mutex
	all map[string]*traceSession
}

type traceSession struct {
	queue  *trace.Subscription
	expiry *time.Timer
}

// poll returns the session's next entries, waiting up to traceInterval for them. It returns
// kind.Full if the node has too many listeners.
func (s *traceSessions) poll(ctx context.Context, hub *trace.Hub, q *tracePoll) (tracePollResponse, error) {
	if q.Stop {
		s.end(q.Session)
		return tracePollResponse{}, nil
	}
	queue, created, err := s.renew(hub, q)
	var batch trace.Batch
	if err == nil && !created {
		batch, err = queue.Take(ctx, traceInterval)
	}
	switch {
	case errors.Is(err, trace.ErrTooManyListeners):
		err = kind.Wrap(kind.Full, err, "operations")
	case err != nil:
		err = kind.Wrap(kind.Unavailable, err, "operations")
	}
	return tracePollResponse{Batch: batch, Subscribed: created}, err
}

func (s *traceSessions) renew(hub *trace.Hub, q *tracePoll) (queue *trace.Subscription, created bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if session := s.all[q.Session]; session != nil {
		session.expiry.Reset(traceLease)
		return session.queue, false, nil
	}
	if queue, err = hub.Subscribe(q.Filter); err != nil {
		return nil, false, err
	}
	if s.all == nil {
		s.all = map[string]*traceSession{}
	}
	s.all[q.Session] = &traceSession{queue, time.AfterFunc(traceLease, func() { s.end(q.Session) })}
	return queue, true, nil
}

func (s *traceSessions) end(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if session := s.all[name]; session != nil {
		session.expiry.Stop()
		session.queue.Close()
		delete(s.all, name)
	}
}
