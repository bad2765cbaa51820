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

	"holdfast/internal/kind"
	"holdfast/internal/racecheck"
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
func (v *Verifier) Body(r *http.Request, id Identity, p Payload) (body io.Reader, trailers func() map[string]string, err error) {
	src := io.Reader(r.Body)
	if r.Body == nil {
		src = http.NoBody
	}
	if p.DecodedLength < 0 {
		return nil, nil, missingLength()
	}
	if p.Kind.Chunked() {
		c, err := newChunkReader(src, id.chain, p)
		if err != nil {
			return nil, nil, err
		}
		return c, func() map[string]string { return c.trailers }, nil
	}
	f := &plainReader{src: src, remaining: p.DecodedLength}
	if p.Kind == SignedSHA256 {
		if _, err := hex.Decode(f.want[:], []byte(p.SHA256)); err != nil {
			return nil, nil, invalidArgument(msgBadSHA256, "x-amz-content-sha256")
		}
		f.hash = sha256.New()
	}
	if p.DecodedLength == 0 {
		if err := f.verifyHash(); err != nil {
			return nil, nil, err
		}
	}
	return f, func() map[string]string { return nil }, nil
}

// plainReader reads a body that is not chunked. If the request signed the body's hash, plainReader
// verifies it.
type plainReader struct {
	src       io.Reader
	remaining int64
	hash      hash.Hash // nil if the body is unsigned
	want      [sha256.Size]byte
	err       error
}

func (f *plainReader) Read(p []byte) (int, error) {
	if f.err != nil {
		return 0, f.err
	}
	if f.remaining == 0 {
		return 0, io.EOF
	}
	if int64(len(p)) > f.remaining {
		p = p[:f.remaining]
	}
	n, err := f.src.Read(p)
	f.remaining -= int64(n)
	if f.hash != nil {
		racecheck.Reads(p[:n])
		f.hash.Write(p[:n])
	}
	if f.remaining == 0 {
		if e := f.verifyHash(); e != nil {
			f.err = e
			return 0, e
		}
		return n, nil
	}
	if err != nil {
		f.err = translateReadError(err)
	}
	return n, f.err
}

// verifyHash compares the hash of the data read with the signed hash.
func (f *plainReader) verifyHash() error {
	if f.hash == nil {
		return nil
	}
	var sum [sha256.Size]byte
	f.hash.Sum(sum[:0])
	if subtle.ConstantTimeCompare(sum[:], f.want[:]) != 1 {
		return &Error{Code: "XAmzContentSHA256Mismatch", Kind: kind.ContentSHA256, Message: msgSHA256}
	}
	return nil
}

// translateReadError converts an error from reading the body to an S3 error. An error that already
// has a kind is returned unchanged.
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
