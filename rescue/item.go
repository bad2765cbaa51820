package rescue

import (
	"context"
	"crypto/md5" //nolint:gosec // the ETag of S3 is MD5 by definition
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"holdfast/proto/metapb"
	"holdfast/seal"
)

// Target is the destination of a rescue. It receives the versions of each key sequentially, oldest
// first.
type Target interface {
	// Put stores a version and records its location in the item's Entry. A *RejectedError affects
	// only this version; any other error aborts the run.
	Put(ctx context.Context, item *Item) error
	// Withdraw retracts a version that an earlier run stored. It is called when newer metadata
	// shows that the version had been deleted. If the operator must remove the version manually,
	// Withdraw returns a *RejectedError with instructions.
	Withdraw(e *Entry) error
	// Sync makes all stored versions durable.
	Sync() error
}

// RejectedError reports that a target cannot accept a particular version.
type RejectedError struct{ Err error }

func (r *RejectedError) Error() string { return r.Err.Error() }

// Unwrap returns the underlying error.
func (r *RejectedError) Unwrap() error { return r.Err }

func newRejectedError(format string, args ...any) error {
	return &RejectedError{fmt.Errorf(format, args...)}
}

// Item is a version to be written to a Target.
type Item struct {
	*Entry
	// Source is the bucket that contained the version.
	Source *metapb.Bucket
	// CustomerKey is the version's SSE-C key, if any.
	CustomerKey *seal.CustomerKey
	// Context is the SSE-KMS encryption context.
	Context seal.Context
	// OutOfOrder is true if an earlier run already recovered a newer version of the key.
	OutOfOrder bool
	// NumParts is the number of parts in which the version was uploaded.
	NumParts int
	// Read appends the parts in the range [from, to) to w. It returns an error if they fail
	// verification.
	Read func(ctx context.Context, w Sink, from, to int) error

	sealed *sealedVersion // set if the version lacks only its SSE-C key; Read then yields ciphertext
}

// Sink receives the data of a version. Its Truncate method is used to discard data that fails
// verification.
type Sink interface {
	io.ReadWriteSeeker
	Truncate(size int64) error
}

// newItem returns an Item that reads v from its shards.
func (r *reader) newItem(v *version, e *Entry) *Item {
	m := v.manifest
	i := &Item{Entry: e, Source: v.bucket, CustomerKey: v.customerKey, NumParts: 1}
	if m.Multipart {
		i.NumParts = len(m.Parts)
	}
	if m.Envelope != nil {
		i.Context, _ = seal.DecodeContext(m.Envelope.KmsContext) // errors were reported when the key was unwrapped
	}
	i.Read = func(ctx context.Context, w Sink, from, to int) error {
		if !m.Multipart {
			from, to = 0, len(m.Parts)
		}
		begin, err := w.Seek(0, io.SeekCurrent)
		for p := from; p < to && err == nil; p++ {
			if err = r.readPart(ctx, v, p, w); err != nil && len(m.Parts) > 1 && !isTargetError(err) {
				err = fmt.Errorf("part %d of %d: %w", p+1, len(m.Parts), err)
			}
		}
		if want := v.objectMD5(); err == nil && want != "" {
			err = verifyMD5(w, begin, want)
		}
		if err != nil && !isTargetError(err) {
			err = &sourceError{err}
		}
		return err
	}
	return i
}

// sourceError wraps an error that comes from the source drives rather than the target.
type sourceError struct{ error }

func (e *sourceError) Unwrap() error { return e.error }

// verifyMD5 reads the sink from offset start to the end and checks that the data has the expected
// MD5.
func verifyMD5(sink Sink, start int64, want string) error {
	if _, err := sink.Seek(start, io.SeekStart); err != nil {
		return targetError{err}
	}
	sum := md5.New() //nolint:gosec // see the import
	if _, err := io.Copy(sum, sink); err != nil {
		return targetError{err}
	}
	if hex.EncodeToString(sum.Sum(nil)) != want {
		return errChecksumMismatch
	}
	return nil
}

var errInterrupted = errors.New("interrupted: run the same command again to continue")
