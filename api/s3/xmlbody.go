package s3

import (
	"bytes"
	"crypto/md5" //nolint:gosec // Content-MD5 is MD5 by definition
	"encoding/base64"
	"io"
	"time"

	"holdfast/api/s3/checksums"
	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// checksumMode specifies how the checksum headers of a request with an XML body are treated.
type checksumMode uint8

const (
	checksumOptional   checksumMode = iota // verified against the body if present
	checksumRequired                       // Content-MD5 or a checksum of the body is required
	checksumNotForBody                     // the checksum headers describe the object, not the body
)

// readXML reads the request body with readBody and parses it. It returns nil for an empty body.
func (c *call) readXML(rootElement string, limit int64, mode checksumMode) (xmlio.Doc, error) {
	text, err := c.readBody(limit, mode)
	if err != nil || text == "" {
		return nil, err
	}
	return xmlio.Parse(text, rootElement)
}

const (
	// documentMemory is the memory budget in bytes that all buffered request bodies share. It is
	// enough for hundreds of typical bodies, or for 10 of the maximum size.
	documentMemory = 64 << 20
	// documentWaitTimeout is how long a request waits for memory to buffer its body before it fails
	// with SlowDown.
	documentWaitTimeout = 10 * time.Second
)

// bodyText holds a buffered request body or the error from reading it.
type bodyText struct {
	text string
	err  error
}

// readBody reads a body of at most limit bytes and verifies its checksums. It may authorize the
// request again, so callers must not reuse the results of earlier bucket and object lookups.
func (c *call) readBody(limit int64, mode checksumMode) (string, error) {
	text, err := c.readBodyOnce(limit, mode)
	if err == nil {
		err = c.onBodyReceived()
	}
	return text, err
}

// readBodyOnce is like readBody but does not authorize again, so it is safe to call during
// authorization. Later calls return the cached result.
func (c *call) readBodyOnce(limit int64, mode checksumMode) (string, error) {
	if c.body.document == nil {
		c.body.document = &bodyText{}
		c.body.document.text, c.body.document.err = c.receiveBody(limit, mode)
	}
	return c.body.document.text, c.body.document.err
}

func (c *call) receiveBody(limit int64, mode checksumMode) (string, error) {
	md5sum, err := params.ContentMD5(c.r.Header)
	if err != nil {
		return "", err
	}
	checksum := func(func() map[string]string) *object.Checksum { return nil }
	if mode != checksumNotForBody {
		if checksum, err = params.BodyChecksum(c.r.Header, c.payload.Trailers); err != nil {
			return "", err
		}
	}
	if c.payload.DecodedLength > limit {
		return "", s3err.Standard(kind.MalformedXML)
	}
	c.body.setTimeLimit(c.s.cfg.documentTime)
	body, size, trailers, err := c.openBody()
	if err != nil {
		return "", err
	}
	if size > 0 {
		// twice the size, for the byte slice and its string copy
		if err := c.body.reserveMemory(c.ctx, 2*size+xmlio.MaxFootprint(size)); err != nil {
			return "", err
		}
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(body, b); err != nil {
		return "", err
	}
	claimed := checksum(trailers)
	if mode == checksumRequired && md5sum == nil && claimed == nil {
		return "", s3err.BadRequest("Missing required header for this request: Content-MD5 OR x-amz-checksum-*")
	}
	if err := verifyBody(b, md5sum, claimed); err != nil {
		return "", err
	}
	text := string(b)
	if size > 0 {
		c.body.releaseExcessMemory(text)
	}
	return text, nil
}

func verifyBody(body, md5sum []byte, expected *object.Checksum) error {
	if md5sum != nil {
		if got := md5.Sum(body); !bytes.Equal(got[:], md5sum) { //nolint:gosec // see above
			return kind.New(kind.BadDigest, "The Content-MD5 you specified did not match what we received.")
		}
	}
	if expected == nil {
		return nil
	}
	want, err := expected.Want()
	if err != nil {
		return err
	}
	a := checksums.ByID(expected.Algorithm)
	h := a.ID.NewHash()
	h.Write(body)
	if base64.StdEncoding.EncodeToString(h.Sum(nil)) != want {
		return kind.New(kind.BadDigest, "The %s you specified did not match the calculated checksum.", a.Name)
	}
	return nil
}
