package budget

import (
	"io"
	"sync/atomic"
	"time"

	"holdfast/internal/kind"
)

// Meter measures how fast a request body arrives. It is meant to be embedded in a Sender, and may
// be queried from other goroutines.
type Meter struct {
	BytesRead atomic.Int64
	Aborted   atomic.Bool // the body was too slow; further reads fail

	// waited is the total duration of the completed reads, in nanoseconds. The since field is the
	// start time of the current read in nanoseconds, or 0 if no read is in progress.
	waited, since atomic.Int64
}

// Measure reads from r into p, and records the byte count and the time spent waiting.
func (m *Meter) Measure(r io.Reader, p []byte, now time.Time) (int, error) {
	if m.Aborted.Load() {
		return 0, kind.New(kind.RequestTimeout, "upload aborted: transfer rate is too low while the server is low on memory")
	}
	m.since.Store(now.UnixNano())
	n, err := r.Read(p)
	m.since.Store(0)
	m.waited.Add(int64(time.Since(now)))
	m.BytesRead.Add(int64(n))
	return n, err
}

// Pace returns the bytes received and the time spent waiting so far. It is safe to call
// concurrently with Measure.
func (m *Meter) Pace(now time.Time) Pace {
	p := Pace{Bytes: m.BytesRead.Load(), Waited: time.Duration(m.waited.Load())}
	if since := m.since.Load(); since != 0 {
		p.Waited += time.Duration(now.UnixNano() - since)
	}
	return p
}
