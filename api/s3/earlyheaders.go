package s3

import (
	"sync"

	"holdfast/internal/kind"
	"holdfast/object"
)

// earlyHeaders holds the expected result (the preview) of a slow write, so that the response
// headers can be sent before the write finishes. The engine updates the preview, and the keep-alive
// goroutine reads it. Once the headers have been sent, the write fails if the preview changes.
type earlyHeaders struct {
	mu          sync.Mutex
	preview     object.Preview
	known, sent bool
}

// update is an object.PreviewFunc that stores p. It returns a retryable error if a different
// preview has already been sent to the client.
func (e *earlyHeaders) update(p object.Preview) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.sent && !p.Equal(e.preview) {
		return kind.New(kind.Unavailable, "the copy source or the bucket's versioning changed during the copy; retry the request")
	}
	e.preview, e.known = p, true
	return nil
}

// freeze returns the preview to send, and makes update reject later changes. It returns false if no
// preview is available yet.
func (e *earlyHeaders) freeze() (object.Preview, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.sent = e.known
	return e.preview, e.known
}
