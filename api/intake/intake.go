// Package intake limits the memory used by small request bodies that are read in full. A request
// reserves memory for its body before the first byte is read. If other requests are waiting for
// memory, clients that send their bodies too slowly are disconnected.
package intake

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"holdfast/internal/budget"
)

// Config configures an Intake. All fields are required.
type Config struct {
	// TotalBytes is the memory available to all request bodies combined.
	TotalBytes int64
	// MaxBodySize is the maximum size of one body in bytes.
	MaxBodySize int64
	// MemoryFor returns the total memory needed to process a body of the given length.
	MemoryFor func(length int64) int64
	// MaxWait is how long a request waits for memory.
	MaxWait time.Duration
}

// Intake is the memory budget for the request bodies of one API.
type Intake struct {
	cfg     Config
	memory  *budget.Budget
	senders budget.Senders
}

// New returns an Intake with the given configuration.
func New(cfg Config) *Intake {
	i := &Intake{cfg: cfg}
	i.memory = budget.New(budget.Config{Bytes: cfg.TotalBytes, MaxWait: cfg.MaxWait, OnContention: func() { i.senders.AbortSlowest(time.Now()) }})
	return i
}

// InUse returns the number of bytes currently reserved.
func (i *Intake) InUse() int64 { return i.memory.InUse() }

// Body wraps a request body together with its memory reservation.
type Body struct {
	io.ReadCloser // limited to MaxBodySize
	budget.Meter
	intake           *Intake
	control          *http.ResponseController
	length, reserved int64
}

// Reserve waits until memory is available for the body of r, and replaces r.Body with a
// size-limited reader. The caller must release the Body when the request is done. If the wait times
// out, Reserve returns a kind.Unavailable error.
func (i *Intake) Reserve(ctx context.Context, w http.ResponseWriter, r *http.Request) (*Body, error) {
	length := r.ContentLength
	if length < 0 || length > i.cfg.MaxBodySize {
		length = i.cfg.MaxBodySize
	}
	b := &Body{ReadCloser: http.MaxBytesReader(w, r.Body, i.cfg.MaxBodySize), intake: i, control: http.NewResponseController(w), length: length, reserved: i.cfg.MemoryFor(length)}
	if err := i.memory.Acquire(ctx, b.reserved); err != nil {
		return nil, err
	}
	i.senders.Add(b)
	r.Body = b
	return b, nil
}

// Release frees the reservation. The body's data must not be used afterwards.
func (b *Body) Release() {
	b.intake.senders.Remove(b)
	b.intake.memory.Release(b.reserved)
}

// ReadAll reads r until EOF. r must be b or a reader that wraps it.
func (b *Body) ReadAll(r io.Reader) ([]byte, error) {
	text := bytes.NewBuffer(make([]byte, 0, b.length+bytes.MinRead))
	_, err := text.ReadFrom(r)
	b.intake.senders.Remove(b)
	return text.Bytes(), err
}

func (b *Body) Read(p []byte) (int, error) {
	return b.Measure(b.ReadCloser, p, time.Now())
}

// Abort interrupts any read of the body. It is called by budget.Senders to disconnect a slow
// client.
func (b *Body) Abort() {
	b.Aborted.Store(true)
	_ = b.control.SetReadDeadline(time.Unix(1, 0))
}
