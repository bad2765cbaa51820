package gossip

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// Limits on gossip streams. A stream carries one message, which memberlist buffers completely
// before it can authenticate it. Its own limit is 20 MiB per stream, for any number of streams.
const (
	// maxStreamBytes is the maximum size of a message. The largest message is the member list,
	// which takes less than 1 KiB per member.
	maxStreamBytes = maxKnown << 10
	// maxBufferedBytes is the maximum size of all messages that are being received.
	maxBufferedBytes = 2 * maxStreamBytes
	// maxStreams is the maximum number of open streams. A peer needs one for a round trip every few
	// seconds, so only a flood or the start of a very large cluster reaches it.
	maxStreams = 256
	// maxRead is the maximum size of one read, which limits the bytes received before they are
	// counted.
	maxRead = 32 << 10

	// The buffers of a rejected message are garbage, so the rate of large messages is limited too.
	// After the first unmeteredBytes of each stream, a host may send one byte per timePerByte, in
	// bursts of maxBufferedBytes. That allows the largest member list once per pushPullInterval.
	unmeteredBytes = 32 << 10
	timePerByte    = pushPullInterval / maxStreamBytes
	// maxMeteredHosts is the number of hosts with their own rate limit. All others share one.
	maxMeteredHosts = 256
)

// An encrypted message starts with its type and its length (4 bytes, big-endian). memberlist rejects
// all other streams without buffering them.
const (
	encryptedType = 10
	headerBytes   = 5
)

var errStreamRate = errors.New("gossip: the host sends too many large messages")

var errStreamTooLarge = fmt.Errorf("gossip: the message exceeds %d bytes", maxStreamBytes)

// streamLimiter enforces the limits on a set of streams. Safe for concurrent use.
//
// It never rejects a new stream, because anyone could then lock out the peers by holding idle
// connections. It closes a stream of the host that uses the most instead. Peers send little and
// finish quickly, so their streams are the last to be chosen.
type streamLimiter struct {
	onDrop func(host string) // called after a stream was closed to enforce a limit

	mu       sync.Mutex
	streams  []*stream // oldest first
	buffered int       // the sum of stream.received
	// refilledAt holds the time at which each host may send a full burst again.
	refilledAt map[string]time.Time
}

// stream is a connection whose reads are charged to a streamLimiter until it is closed.
type stream struct {
	net.Conn
	limiter *streamLimiter
	host    string

	// Guarded by limiter.mu.
	header   [headerBytes]byte
	received int
	removed  bool
}

// add returns conn with the limits applied.
func (l *streamLimiter) add(conn net.Conn) net.Conn {
	s := &stream{Conn: conn, limiter: l, host: conn.RemoteAddr().String()}
	if host, _, err := net.SplitHostPort(s.host); err == nil {
		s.host = host
	}
	var victims []*stream
	l.mu.Lock()
	l.streams = append(l.streams, s)
	if len(l.streams) > maxStreams {
		victims = append(victims, l.evict(func(*stream) int { return 1 }))
	}
	l.mu.Unlock()
	l.drop(victims)
	return s
}

// evict removes and returns the costliest stream of the host with the highest total cost. Among
// equals it chooses the oldest. l.mu must be held.
func (l *streamLimiter) evict(cost func(*stream) int) *stream {
	byHost := map[string]int{}
	for _, s := range l.streams {
		byHost[s.host] += cost(s)
	}
	victim := slices.MaxFunc(l.streams, func(a, b *stream) int {
		return cmp.Or(cmp.Compare(byHost[a.host], byHost[b.host]), cmp.Compare(cost(a), cost(b)))
	})
	l.remove(victim)
	return victim
}

// remove stops charging for s. l.mu must be held.
func (l *streamLimiter) remove(s *stream) {
	if i := slices.Index(l.streams, s); i >= 0 {
		l.streams = slices.Delete(l.streams, i, i+1)
		l.buffered -= s.received
		s.removed = true
	}
}

// drop closes removed streams. l.mu must not be held, because Close waits for a running Read.
func (l *streamLimiter) drop(victims []*stream) {
	for _, s := range victims {
		_ = s.Conn.Close() // the stream's reader reports the failure
		l.onDrop(s.host)
	}
}

// allow reports whether the rate limit of host permits n more bytes, and deducts them if it does.
// l.mu must be held.
func (l *streamLimiter) allow(host string, n int) bool {
	now := time.Now()
	if l.refilledAt == nil {
		l.refilledAt = map[string]time.Time{}
	}
	if _, ok := l.refilledAt[host]; !ok {
		maps.DeleteFunc(l.refilledAt, func(_ string, at time.Time) bool { return at.Before(now) })
		if len(l.refilledAt) >= maxMeteredHosts {
			host = ""
		}
	}
	debt := max(0, l.refilledAt[host].Sub(now)) + time.Duration(n)*timePerByte
	if debt > maxBufferedBytes*timePerByte {
		return false
	}
	l.refilledAt[host] = now.Add(debt)
	return true
}

// oversized reports whether s has received or declared more than maxStreamBytes.
func (s *stream) oversized() bool {
	return s.received > maxStreamBytes ||
		s.header[0] == encryptedType && binary.BigEndian.Uint32(s.header[1:]) > maxStreamBytes-headerBytes
}

// charge accounts for data that s has received, and returns an error if s must not use it.
func (l *streamLimiter) charge(s *stream, data []byte) (victims []*stream, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.removed {
		return nil, net.ErrClosed
	}
	n := len(data)
	copy(s.header[min(s.received, headerBytes):], data)
	s.received += n
	l.buffered += n
	if s.oversized() {
		l.remove(s)
		return []*stream{s}, errStreamTooLarge
	}
	if metered := min(n, s.received-unmeteredBytes); metered > 0 && !l.allow(s.host, metered) {
		l.remove(s)
		return []*stream{s}, errStreamRate
	}
	for l.buffered > maxBufferedBytes {
		victims = append(victims, l.evict(func(s *stream) int { return s.received }))
	}
	if s.removed {
		err = net.ErrClosed
	}
	return victims, err
}

// Read implements net.Conn.
func (s *stream) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p[:min(len(p), maxRead)])
	victims, limitErr := s.limiter.charge(s, p[:n])
	s.limiter.drop(victims)
	if limitErr != nil {
		return 0, limitErr
	}
	return n, err
}

// Close implements net.Conn.
func (s *stream) Close() error {
	s.limiter.mu.Lock()
	s.limiter.remove(s)
	s.limiter.mu.Unlock()
	return s.Conn.Close()
}
