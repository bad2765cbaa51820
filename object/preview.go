package object

import "holdfast/seal"

// Preview holds the fields of a write's result that are known before the write commits.
type Preview struct {
	VersionID       string
	SourceVersionID string
	SSE             seal.SSE
}

// PreviewFunc receives the Preview of a copy or a multipart completion before the slow part of the
// write starts. It is called again before every commit, because the Preview changes if the bucket's
// versioning state changes or a retry reads a newer source. If it returns an error, the write is
// aborted.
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
