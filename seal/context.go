package seal

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"holdfast/internal/kind"
)

// Limits on an encryption context, which is stored with each object and sent to the KMS.
const (
	MaxContext      = 2048 // bytes, in canonical encoding
	MaxContextPairs = 32

	// ContextARN is the name of the entry that S3 adds to every encryption context. The entry's
	// value is the ARN of the object or bucket.
	ContextARN = "aws:s3:arn"
)

const msgContext = "The header 'x-amz-server-side-encryption-context' shall be Base64-encoded UTF-8 string holding JSON which represents a string-string map"

// Context is an AWS KMS encryption context: name-value pairs that are authenticated along with a
// data key. The same pairs are required to decrypt the key. They are not secret.
type Context map[string]string

// Canonical returns the canonical encoding of c: the number of pairs, then each length-prefixed
// name and value, sorted bytewise by name. Integers are four bytes, big-endian.
func (c Context) Canonical() []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, c.encodedSize()), uint32(len(c)))
	for _, name := range slices.Sorted(maps.Keys(c)) {
		for _, s := range []string{name, c[name]} {
			b = binary.BigEndian.AppendUint32(b, uint32(len(s)))
			b = append(b, s...)
		}
	}
	return b
}

// DecodeContext decodes the output of Canonical. Some records have no context field, so empty input
// is decoded as an empty context. Any other input that Canonical could not have produced results in
// a kind.Corrupt error.
func DecodeContext(b []byte) (Context, error) {
	if len(b) == 0 {
		return nil, nil
	}
	errCorrupt := kind.New(kind.Corrupt, "seal: stored encryption context is corrupt")
	if len(b) < 4 || len(b) > MaxContext {
		return nil, errCorrupt
	}
	n, rest := binary.BigEndian.Uint32(b), b[4:]
	if n > MaxContextPairs {
		return nil, errCorrupt
	}
	c := make(Context, n)
	for range n {
		var pair [2]string
		for i := range pair {
			if len(rest) < 4 || uint64(binary.BigEndian.Uint32(rest)) > uint64(len(rest)-4) {
				return nil, errCorrupt
			}
			end := 4 + binary.BigEndian.Uint32(rest)
			pair[i], rest = string(rest[4:end]), rest[end:]
		}
		c[pair[0]] = pair[1]
	}
	// Re-encoding detects unsorted pairs and duplicate names.
	if !bytes.Equal(c.Canonical(), b) || c.validate() != nil {
		return nil, errCorrupt
	}
	return c, nil
}

// ParseContext parses the x-amz-server-side-encryption-context header, a base64-encoded JSON object
// with string values. If the header is malformed, has duplicate names or exceeds the limits, it
// returns kind.InvalidArgument with the AWS error message.
func ParseContext(header string) (Context, error) {
	errInvalid := kind.New(kind.InvalidArgument, msgContext)
	// Allow twice the size limit of the canonical encoding, to leave space for JSON escapes. Reject
	// line breaks explicitly, because the base64 decoder ignores them.
	if len(header) > base64.StdEncoding.EncodedLen(2*MaxContext) || strings.ContainsAny(header, "\r\n") {
		return nil, errInvalid
	}
	text, err := base64.StdEncoding.Strict().DecodeString(header)
	if err != nil || !utf8.Valid(text) {
		return nil, errInvalid
	}
	c, ok := parsePairs(json.NewDecoder(bytes.NewReader(text)))
	if !ok || c.validate() != nil {
		return nil, errInvalid
	}
	return c, nil
}

// parsePairs parses a single flat JSON object with no trailing data. It reads the JSON token by
// token instead of decoding it into a map. This detects duplicate names and avoids the need for a
// nesting limit.
func parsePairs(d *json.Decoder) (Context, bool) {
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return nil, false
	}
	c := Context{}
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return nil, false
		}
		value, err := d.Token()
		if err != nil {
			return nil, false
		}
		n, isName := name.(string)
		v, isText := value.(string)
		if _, duplicate := c[n]; !isName || !isText || duplicate || len(c) == MaxContextPairs {
			return nil, false
		}
		c[n] = v
	}
	if _, err := d.Token(); err != nil {
		return nil, false
	}
	_, err := d.Token()
	return c, err == io.EOF
}

// WithARN returns a copy of c with an aws:s3:arn entry added, as S3 does. The entry holds the ARN
// of the object, or the ARN of the bucket if bucketKey is true. If c already has this entry with a
// different value, WithARN returns kind.InvalidArgument.
func (c Context) WithARN(bucket, key string, bucketKey bool) (Context, error) {
	arn := "arn:aws:s3:::" + bucket
	if !bucketKey {
		arn += "/" + key
	}
	if own, sent := c[ContextARN]; sent && own != arn {
		return nil, kind.New(kind.InvalidArgument, "The %s value in the encryption context does not match the resource of this request", ContextARN)
	}
	out := make(Context, len(c)+1)
	maps.Copy(out, c)
	out[ContextARN] = arn
	return out, nil
}

func (c Context) encodedSize() int {
	n := 4
	for name, value := range c {
		n += 8 + len(name) + len(value)
	}
	return n
}

// validate checks that c is within the limits for a stored context. The result of WithARN may
// exceed these limits by one entry.
func (c Context) validate() error {
	if len(c) > MaxContextPairs || c.encodedSize() > MaxContext {
		return kind.New(kind.InvalidArgument, msgContext)
	}
	for name, value := range c {
		if name == "" || !utf8.ValidString(name) || !utf8.ValidString(value) {
			return kind.New(kind.InvalidArgument, msgContext)
		}
	}
	return nil
}
