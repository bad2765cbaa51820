package object

import "holdfast/seal"

// Preview holds the result fields that are already known before a write is committed.
type Preview struct {
	VersionID       string
	SourceVersionID string
	SSE             seal.SSE
}

// PreviewFunc is called with a Preview before the slow phase of a copy or a multipart completion.
// It is called again before every commit attempt, because the Preview can change: the bucket's
// versioning state may be modified, or a retry may read a newer source. If the function returns an
// error, the write is aborted.
type PreviewFunc func(Preview) error

// report calls f unless it is nil.
func (f PreviewFunc) report(p Preview) error {
	if f == nil {
		return nil
	}
	return f(p)
}

// Equal reports whether p and q look the same to a client. The encryption context is never returned
// to clients, so it is ignored.
func (p Preview) Equal(q Preview) bool {
	return p.VersionID == q.VersionID && p.SourceVersionID == q.SourceVersionID &&
		p.SSE.Method == q.SSE.Method && p.SSE.KeyID == q.SSE.KeyID && p.SSE.BucketKey == q.SSE.BucketKey
}
