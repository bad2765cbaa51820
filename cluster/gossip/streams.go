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

// Limits on gossip streams. A stream carries one message, and memberlist buffers the whole message
// before authenticating it. memberlist itself allows 20 MiB per stream and does not limit the
// number of streams.
const (
	// maxStreamBytes is the maximum size of a message. The largest message is the member list,
	// which takes less than 1 KiB per member.
	maxStreamBytes = maxKnown << 10
	// maxBufferedBytes is the maximum combined size of all messages that are being received.
	maxBufferedBytes = 2 * maxStreamBytes
	// maxStreams is the maximum number of open streams. Each peer opens a stream briefly every few
	// seconds, so the limit is reached only during a flood or when a very large cluster starts.
	maxStreams = 256
	// maxRead is the maximum size of one read. Bytes are counted only after a read returns, so a
	// stream can exceed the other limits by up to this amount.
	maxRead = 32 << 10

	// Rate limit for large messages. It is needed because even a rejected message allocates buffers
	// that must be garbage collected. The first unmeteredBytes of each stream are exempt from the
	// limit. After that, a host may send one byte per timePerByte, in bursts of up to
	// maxBufferedBytes. This rate is enough to send the largest member list once per
	// pushPullInterval.
	unmeteredBytes = 32 << 10
	timePerByte    = pushPullInterval / maxStreamBytes
	// maxMeteredHosts is the maximum number of hosts that are rate-limited individually. Any
	// further hosts share a single limit.
	maxMeteredHosts = 256
)

// An encrypted message starts with its type and its length (4 bytes, big-endian). memberlist
// rejects all other streams without buffering them.
const (
	encryptedType = 10
	headerBytes   = 5
)

var errStreamRate = errors.New("gossip: host exceeded the rate limit for large messages")

var errStreamTooLarge = fmt.Errorf("gossip: the message exceeds %d bytes", maxStreamBytes)

// streamLimiter enforces the limits on a set of streams. It is safe for concurrent use.
//
// It never rejects a new stream, because an attacker could then lock out peers by holding idle
// connections open. When a limit is reached, it instead closes a stream from the host that uses the
// most resources. Legitimate peers send little data and finish quickly, so their streams are closed
// last.
type streamLimiter struct {
	onDrop func(host string) // called after a stream was closed to enforce a limit

	mu       sync.Mutex
	streams  []*stream // oldest first
	buffered int       // the sum of stream.received
	// refilledAt maps each host to the time at which its rate limit allows a full burst again.
	refilledAt map[string]time.Time
}

// stream is a connection that counts against the limits of a streamLimiter for as long as it is
// open.
type stream struct {
	net.Conn
	limiter *streamLimiter
	host    string

	// Guarded by limiter.mu.
	header   [headerBytes]byte
	received int
	removed  bool
}

// add starts tracking conn and returns a wrapper that enforces the limits.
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
	l.closeStreams(victims)
	return s
}

// evict chooses a stream to close, removes it from l and returns it. It selects the host whose
// streams have the highest total cost, and then that host's most costly stream. In a tie, the
// oldest stream is chosen. l.mu must be held.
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

// remove stops tracking s and releases its share of the limits. l.mu must be held.
func (l *streamLimiter) remove(s *stream) {
	if i := slices.Index(l.streams, s); i >= 0 {
		l.streams = slices.Delete(l.streams, i, i+1)
		l.buffered -= s.received
		s.removed = true
	}
}

// closeStreams closes streams that were evicted. l.mu must not be held, because Close waits for any
// Read in progress.
func (l *streamLimiter) closeStreams(streams []*stream) {
	for _, s := range streams {
		_ = s.Conn.Close() // the stream's reader reports the failure
		l.onDrop(s.host)
	}
}

// allow reports whether the host's rate limit permits n more bytes. If it does, the bytes are
// counted against the limit. l.mu must be held.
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

// isOversized reports whether the message on s is larger than maxStreamBytes. It checks both the
// length in the message header and the number of bytes received so far.
func (s *stream) isOversized() bool {
	return s.received > maxStreamBytes ||
		s.header[0] == encryptedType && binary.BigEndian.Uint32(s.header[1:]) > maxStreamBytes-headerBytes
}

// charge counts data, which s has just received, against the limits. It returns the streams that
// were evicted as a result, and the caller must close them. If s itself was evicted or closed,
// charge returns an error and the data must be discarded.
func (l *streamLimiter) charge(s *stream, data []byte) (evicted []*stream, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.removed {
		return nil, net.ErrClosed
	}
	n := len(data)
	copy(s.header[min(s.received, headerBytes):], data)
	s.received += n
	l.buffered += n
	if s.isOversized() {
		l.remove(s)
		return []*stream{s}, errStreamTooLarge
	}
	if metered := min(n, s.received-unmeteredBytes); metered > 0 && !l.allow(s.host, metered) {
		l.remove(s)
		return []*stream{s}, errStreamRate
	}
	for l.buffered > maxBufferedBytes {
		evicted = append(evicted, l.evict(func(s *stream) int { return s.received }))
	}
	if s.removed {
		err = net.ErrClosed
	}
	return evicted, err
}

// Read implements net.Conn.
func (s *stream) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p[:min(len(p), maxRead)])
	victims, limitErr := s.limiter.charge(s, p[:n])
	s.limiter.closeStreams(victims)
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
