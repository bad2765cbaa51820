package s3

import (
	"sync"

	"holdfast/internal/kind"
	"holdfast/object"
)

// earlyHeaders passes the preview of a slow write from the engine to the goroutine that keeps the
// connection alive. It guarantees that a write succeeds only with the values that were sent.
type earlyHeaders struct {
	mu          sync.Mutex
	preview     object.Preview
	known, sent bool
}

// update is an object.PreviewFunc. It returns a retryable error if p differs from the sent preview.
func (e *earlyHeaders) update(p object.Preview) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.sent && !p.Equal(e.preview) {
		return kind.New(kind.Unavailable, "the bucket's versioning or the copy source changed after the response headers were sent; retry the request")
	}
	e.preview, e.known = p, true
	return nil
}

// freeze returns the preview to send and rejects later changes. It returns false if there is none
// yet.
func (e *earlyHeaders) freeze() (object.Preview, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.sent = e.known
	return e.preview, e.known
}
