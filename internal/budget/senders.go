package budget

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

const (
	// minRate is the rate, in bytes per second, that an upload must sustain while other requests
	// are waiting for memory.
	minRate = 64 << 10
	// defaultGracePeriod is the default for Senders.GracePeriod.
	defaultGracePeriod = 5 * time.Second
	// packetSize is the typical payload of one network packet, in bytes.
	packetSize = 1460
	// contentionResetDelay is the time after which a period of contention ends if no request has
	// been waiting for memory.
	contentionResetDelay = 3 * time.Second
	// maxDoublings caps the growth of the abort limit, so that one call to AbortSlowest aborts at
	// most 1,024 uploads.
	maxDoublings = 10
)

// Sender is a request whose body is being read. Its methods must be safe for concurrent use.
type Sender interface {
	Pace(now time.Time) Pace
	// Abort interrupts the read in progress and makes further reads fail.
	Abort()
}

// Pace holds the number of body bytes received and the time spent waiting for the client.
type Pace struct {
	Bytes  int64
	Waited time.Duration
}

// Senders tracks the requests that hold memory while their bodies are being received. It prevents a
// few hundred slow clients from exhausting the budget.
type Senders struct {
	// GracePeriod is how long the server waits for a client's data before it starts to enforce the
	// minimum upload rate. The default is 5 s.
	GracePeriod time.Duration

	mu  sync.Mutex
	all map[Sender]Pace // progress at the last successful rate check

	// contendedSince is the start of the current period of contention. lastContended is the last
	// time that contention was observed.
	contendedSince, lastContended time.Time
}

// Add starts tracking a sender.
func (s *Senders) Add(sender Sender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[Sender]Pace{}
	}
	s.all[sender] = Pace{}
}

// Remove stops tracking a sender. It is idempotent.
func (s *Senders) Remove(sender Sender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, sender)
}

// Len returns the number of tracked senders.
func (s *Senders) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all)
}

// AbortSlowest aborts the slowest uploads among those below minRate. Their clients will then retry.
// Each request that is waiting for memory calls AbortSlowest once per second.
//
// At first, a call aborts at most one upload. This limit doubles with each second of contention,
// because a slow upload may hold far less memory than the waiting request needs.
func (s *Senders) AbortSlowest(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	limit := s.updateAbortLimit(now)
	slow := s.findSlowUploads(now)
	slices.SortFunc(slow, func(a, b slowBody) int { return cmp.Compare(a.rate, b.rate) })
	for _, b := range slow[:min(len(slow), limit)] {
		delete(s.all, b.Sender)
		b.Abort()
	}
}

// updateAbortLimit records that there is contention at the given time, and returns the maximum
// number of uploads that one call to AbortSlowest may abort.
func (s *Senders) updateAbortLimit(now time.Time) int {
	if now.Sub(s.lastContended) > contentionResetDelay {
		s.contendedSince = now
	}
	s.lastContended = now
	return 1 << min(now.Sub(s.contendedSince)/time.Second, maxDoublings)
}

type slowBody struct {
	Sender
	rate float64 // bytes per second
}

// findSlowUploads returns the uploads that are too slow, and records the progress of the others.
func (s *Senders) findSlowUploads(now time.Time) (slow []slowBody) {
	long := now.Sub(s.contendedSince) >= s.baseGracePeriod()
	for b, before := range s.all {
		pace := b.Pace(now)
		waited, bytes := pace.Waited-before.Waited, pace.Bytes-before.Bytes
		if waited < s.effectiveGracePeriod(long, bytes) {
			continue
		}
		if rate := float64(bytes) / waited.Seconds(); rate >= minRate {
			s.all[b] = pace
		} else {
			slow = append(slow, slowBody{b, rate})
		}
	}
	return slow
}

// effectiveGracePeriod returns the grace period for a client that has sent the given number of
// bytes. The period is shorter under sustained contention, because memory freed by an abort may be
// granted to another slow upload, and a full grace period for each one would take too long.
func (s *Senders) effectiveGracePeriod(sustainedContention bool, bytes int64) time.Duration {
	switch {
	case !sustainedContention:
		return s.baseGracePeriod()
	case bytes < packetSize: // Nothing has arrived since the packet with the headers.
		return s.baseGracePeriod() / 5
	}
	return s.baseGracePeriod() * 2 / 5
}

func (s *Senders) baseGracePeriod() time.Duration { return cmp.Or(s.GracePeriod, defaultGracePeriod) }
