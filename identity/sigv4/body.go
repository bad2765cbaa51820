package sigv4

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"net"
	"net/http"

	"holdfast/internal/buffer"
	"holdfast/internal/kind"
)

// Body returns a reader for the decoded body of a request. The id and payload arguments must come
// from a successful call to Verify. The reader yields exactly payload.DecodedLength bytes or fails
// with an *Error. It completes all checks before it returns the last byte. An empty body is checked
// before Body returns.
//
// The trailers function returns the trailers by lower-case name, or nil if the payload has none.
// After the last byte has been read, the map contains every declared trailer.
//
// Reads of 64 KiB or more go directly into the caller's buffer.
func (v *Verifier) Body(r *http.Request, id Identity, payload Payload) (body io.Reader, trailers func() map[string]string, err error) {
	src := io.Reader(r.Body)
	if r.Body == nil {
		src = http.NoBody
	}
	if payload.DecodedLength < 0 {
		return nil, nil, missingLength()
	}
	if payload.Kind.Chunked() {
		c, err := newChunkReader(src, id.chain, payload)
		if err != nil {
			return nil, nil, err
		}
		return c, func() map[string]string { return c.trailers }, nil
	}
	f := &plainReader{src: src, remaining: payload.DecodedLength}
	if payload.Kind == SignedSHA256 {
		if _, err := hex.Decode(f.want[:], []byte(payload.SHA256)); err != nil {
			return nil, nil, invalidArgument(msgBadSHA256, "x-amz-content-sha256")
		}
		f.hash = sha256.New()
	}
	if payload.DecodedLength == 0 {
		if err := f.verifyHash(); err != nil {
			return nil, nil, err
		}
	}
	return f, func() map[string]string { return nil }, nil
}

// plainReader reads a body that is not chunked. If the signature covers a hash of the body,
// plainReader verifies that hash.
type plainReader struct {
	src       io.Reader
	remaining int64
	hash      hash.Hash // nil if the body is unsigned
	want      [sha256.Size]byte
	err       error
}

func (r *plainReader) Read(p []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	if r.remaining == 0 {
		return 0, io.EOF
	}
	if int64(len(p)) > r.remaining {
		p = p[:r.remaining]
	}
	n, err := r.src.Read(p)
	r.remaining -= int64(n)
	if r.hash != nil {
		buffer.RaceRead(p[:n])
		r.hash.Write(p[:n])
	}
	if r.remaining == 0 {
		if e := r.verifyHash(); e != nil {
			r.err = e
			return 0, e
		}
		return n, nil
	}
	if err != nil {
		r.err = translateReadError(err)
	}
	return n, r.err
}

// verifyHash compares the hash of the data read with the signed hash.
func (r *plainReader) verifyHash() error {
	if r.hash == nil {
		return nil
	}
	var sum [sha256.Size]byte
	r.hash.Sum(sum[:0])
	if subtle.ConstantTimeCompare(sum[:], r.want[:]) != 1 {
		return &Error{Code: "XAmzContentSHA256Mismatch", Kind: kind.ContentSHA256, Message: msgSHA256}
	}
	return nil
}

// translateReadError converts an error that occurred while reading the body to an S3 error. If
// package kind has already classified the error, it is returned unchanged.
func translateReadError(err error) error {
	var timeout net.Error
	switch {
	case kind.Of(err) != kind.Unknown:
		return err
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return incompleteBody(msgIncomplete, nil)
	case errors.As(err, &timeout) && timeout.Timeout():
		return &Error{Code: "RequestTimeout", Kind: kind.RequestTimeout, Message: msgTimeout, err: err}
	}
	return incompleteBody(msgIncomplete, err)
}
