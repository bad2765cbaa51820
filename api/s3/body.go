package s3

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"holdfast/internal/budget"
	"holdfast/internal/kind"
	"holdfast/internal/trace"
	"holdfast/internal/xmlio"
)

// maxSmallBody is the size in bytes up to which the memory used by a request body is considered
// negligible.
const maxSmallBody = 64 << 10

// bodyPool limits the memory that request bodies use, and tracks the clients that are still sending.
type bodyPool struct {
	documents   *budget.Budget // memory for bodies that are buffered in full
	senders     budget.Senders // requests that are receiving such a body
	largeBodies budget.Senders // bodies larger than maxSmallBody or of unknown length
}

// requestBody wraps the body of an HTTP request. It extends the read deadline while data flows, so
// that slow clients succeed and stalled clients time out. It also maps read errors to error kinds.
// net/http clears the deadline at the end of the body.
type requestBody struct {
	io.ReadCloser
	budget.Meter
	w            *response
	lastExtended time.Time
	hardDeadline time.Time // deadline for the whole body; zero for none
	finishedAt   time.Time // when EOF was reached
	eof          bool      // the body was read completely
	large        bool      // registered in pool.largeBodies
	pool         *bodyPool
	reserved     int64     // bytes reserved from pool.documents
	document     *bodyText // set once a buffered body has been read
}

func (b *requestBody) Read(p []byte) (int, error) {
	now := time.Now()
	if now.Sub(b.lastExtended) >= b.w.idle/deadlineSlack {
		b.lastExtended = now
		deadline := now.Add(b.w.idle)
		if !b.hardDeadline.IsZero() && b.hardDeadline.Before(deadline) {
			deadline = b.hardDeadline
		}
		_ = b.w.control.SetReadDeadline(deadline)
	}
	// This call must follow SetReadDeadline, so that a concurrent Abort either overrides the new
	// deadline or is detected here.
	receiving := b.w.span.Enter(trace.Client)
	n, err := b.Measure(b.ReadCloser, p, now)
	receiving.Leave()
	switch {
	case err == nil || kind.Of(err) == kind.RequestTimeout:
		return n, err
	case err == io.EOF: //nolint:errorlint // net/http returns it bare
		b.eof, b.finishedAt = true, time.Now()
		return n, err
	case errors.Is(err, io.ErrUnexpectedEOF):
		return n, kind.Wrap(kind.IncompleteBody, err, "You did not provide the number of bytes specified by the Content-Length HTTP header.")
	case errors.Is(err, os.ErrDeadlineExceeded):
		return n, kind.Wrap(kind.RequestTimeout, err, "timed out reading the request body")
	}
	return n, kind.Wrap(kind.IncompleteBody, err, "cannot read the request body")
}

// setTimeLimit limits the total time of subsequent reads to d. A zero d removes the limit.
func (b *requestBody) setTimeLimit(d time.Duration) {
	b.lastExtended, b.hardDeadline = time.Time{}, time.Time{}
	if d > 0 {
		b.hardDeadline = time.Now().Add(d)
	}
}

// Abort interrupts the read in progress and makes later reads fail.
func (b *requestBody) Abort() {
	b.Aborted.Store(true)
	_ = b.w.control.SetReadDeadline(time.Unix(1, 0))
}

const (
	// lingerBytes and lingerTime limit how much of a request body is drained after an early error
	// response. Many clients read the response only after they have sent the whole body. Without
	// draining, they would see a closed connection instead of the error.
	lingerBytes = 64 << 20
	lingerTime  = 10 * time.Second
)

// drainAfterError reads and discards the rest of the body after r was rejected. It skips clients
// that are still waiting for 100 Continue, because they send no body.
func (b *requestBody) drainAfterError(r *http.Request) {
	if b.ReadCloser == nil || b.eof || b.Aborted.Load() || r.ContentLength-b.BytesRead.Load() > lingerBytes || r.Header["Expect"] != nil && b.BytesRead.Load() == 0 {
		return
	}
	// Set the deadline before calling Flush, because net/http drains a short body before it
	// responds.
	_ = b.w.control.SetReadDeadline(time.Now().Add(min(lingerTime, b.w.idle/2)))
	_ = b.w.control.Flush()
	n, err := io.Copy(io.Discard, io.LimitReader(b.ReadCloser, lingerBytes)) // the length may be unknown
	b.eof = err == nil && n < lingerBytes
}

// limitDrainTime sets a read deadline if the body was not read completely. net/http drains part of
// the body before it serves the next request, and the deadline prevents a client from stalling that
// forever. If the body was aborted for being too slow, its expired deadline is left in place.
func (b *requestBody) limitDrainTime() {
	if b.ReadCloser != nil && !b.eof && !b.Aborted.Load() {
		_ = b.w.control.SetReadDeadline(time.Now().Add(b.w.idle))
	}
}

// reserveMemory waits for memory to buffer a body. While the body is being received, the request
// may be aborted if it is slow and other requests need the memory.
func (b *requestBody) reserveMemory(ctx context.Context, bytes int64) error {
	if err := b.pool.documents.Acquire(ctx, bytes); err != nil {
		return err
	}
	b.reserved += bytes
	b.pool.senders.Add(b)
	return nil
}

// releaseExcessMemory shrinks the request's memory reservation to the amount needed to hold and
// parse the received body.
func (b *requestBody) releaseExcessMemory(body string) {
	b.pool.senders.Remove(b)
	rest := b.reserved - 2*int64(len(body)) - xmlio.Footprint(body)
	b.reserved -= rest
	b.pool.documents.Release(rest)
}

// releaseMemory releases the request's whole reservation. It runs at the end of every request and
// may also be called earlier.
func (b *requestBody) releaseMemory() {
	if b.reserved > 0 {
		b.pool.senders.Remove(b)
		b.pool.documents.Release(b.reserved)
		b.reserved = 0
	}
}
