package seal

import (
	"bytes"
	"crypto/md5"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"

	"holdfast/internal/kind"
)

// Algorithm is the only value that S3 accepts in the SSE-C algorithm header.
const Algorithm = "AES256"

// Error messages copied verbatim from AWS S3, because clients match on them.
const (
	msgAlgorithm        = "The Encryption request you specified is not valid. Supported value: AES256."
	msgAlgorithmMissing = "Requests specifying Server Side Encryption with Customer provided keys must provide a valid encryption algorithm."
	msgKeyMissing       = "Requests specifying Server Side Encryption with Customer provided keys must provide an appropriate secret key."
	msgMD5Missing       = "Requests specifying Server Side Encryption with Customer provided keys must provide the client calculated MD5 of the secret key."
	msgKeyInvalid       = "The secret key was invalid for the specified algorithm."
	msgMD5Mismatch      = "The calculated MD5 hash of the key did not match the hash that was provided."
	msgWrongKey         = "Requests specifying Server Side Encryption with Customer provided keys must provide the correct secret key."
)

// ErrWrongKey returns the error for a customer key that does not decrypt an object.
func ErrWrongKey() error { return kind.New(kind.SSECWrongKey, msgWrongKey) }

// CustomerKey is the SSE-C key that a client sends with a request. It is always formatted and
// encoded as REDACTED. Copies of a CustomerKey share the same key bytes, so calling Zero on one
// copy clears every copy.
type CustomerKey struct{ redactedKey }

// ParseCustomerKey parses the three SSE-C headers. Call it only if the request has at least one of
// them. It validates the headers in the same order as AWS. Its errors use the AWS error messages
// and have kinds such as kind.SSECKeyInvalid.
func ParseCustomerKey(algorithm, key, keyMD5 string) (*CustomerKey, error) {
	switch {
	case algorithm == "":
		return nil, kind.New(kind.SSECAlgorithmMissing, msgAlgorithmMissing)
	case algorithm != Algorithm:
		return nil, kind.New(kind.SSECAlgorithm, msgAlgorithm)
	case key == "":
		return nil, kind.New(kind.SSECKeyMissing, msgKeyMissing)
	case keyMD5 == "":
		return nil, kind.New(kind.SSECMD5Missing, msgMD5Missing)
	}
	c, ok := decodeCustomerKey(key)
	if !ok {
		return nil, kind.New(kind.SSECKeyInvalid, "%s", msgKeyInvalid+encodedKeyHint(key))
	}
	if subtle.ConstantTimeCompare([]byte(c.MD5()), []byte(keyMD5)) != 1 {
		c.Zero()
		return nil, kind.New(kind.SSECMD5Mismatch, msgMD5Mismatch)
	}
	return c, nil
}

// decodeCustomerKey decodes a base64 key and clears its temporary buffer.
func decodeCustomerKey(text string) (*CustomerKey, bool) {
	if len(text) != base64.StdEncoding.EncodedLen(KeySize) {
		return nil, false
	}
	var buf [KeySize + 1]byte // base64 decodes in groups of three bytes
	defer clear(buf[:])
	n, err := base64.StdEncoding.Strict().Decode(buf[:], []byte(text))
	if err != nil || n != KeySize {
		return nil, false
	}
	sum := md5.Sum(buf[:KeySize]) // required by the S3 protocol; security does not depend on MD5
	c := &CustomerKey{newRedactedKey(buf[:KeySize])}
	(*c.p).md5Sum = sum
	return c, true
}

// encodedKeyHint returns a hint for the error message if key was encoded twice, and "" otherwise. A
// key was encoded twice if decoding it yields another base64 or hex key. This happens when a client
// sends the contents of a text key file without decoding them first.
func encodedKeyHint(key string) string {
	var buf [72]byte
	defer clear(buf[:])
	if len(key) > base64.StdEncoding.EncodedLen(len(buf)) {
		return ""
	}
	n, err := base64.StdEncoding.Decode(buf[:], []byte(key))
	if err != nil {
		return ""
	}
	text, encoding := bytes.TrimSpace(buf[:n]), ""
	var raw [KeySize + 4]byte
	defer clear(raw[:])
	switch len(text) {
	case base64.StdEncoding.EncodedLen(KeySize):
		if n, err := base64.StdEncoding.Decode(raw[:], text); err == nil && n == KeySize {
			encoding = "base64"
		}
	case hex.EncodedLen(KeySize):
		if _, err := hex.Decode(raw[:], text); err == nil {
			encoding = "hexadecimal"
		}
	}
	if encoding == "" {
		return ""
	}
	return " It is the " + encoding + " text of a key: decode it, and send the 32 bytes."
}

// MD5 returns the base64-encoded MD5 of the key, for use in response headers. It returns "" if the
// key has been zeroed. The result must not be stored, because it is an unsalted hash of the key.
func (c *CustomerKey) MD5() string {
	s, err := c.material()
	if err != nil {
		return ""
	}
	return base64.StdEncoding.EncodeToString(s.md5Sum[:])
}

// Zero clears the key, after which every use fails with ErrZeroed. It must not be called
// concurrently with other methods.
func (c *CustomerKey) Zero() {
	if c != nil {
		c.zero()
	}
}

func (c *CustomerKey) material() (*keyMaterial, error) {
	if c == nil {
		return nil, ErrZeroed
	}
	return c.liveMaterial()
}

// Clone returns an independent copy of the key, which must be zeroed separately.
func (c *CustomerKey) Clone() (*CustomerKey, error) {
	s, err := c.material()
	if err != nil {
		return nil, err
	}
	b := s.b
	copied := &CustomerKey{newRedactedKey(b[:])}
	(*copied.p).md5Sum = s.md5Sum
	return copied, nil
}

// ExportHeaders calls setHeaders with the values of the three SSE-C headers. Use it only for an
// import or a restore. The values contain the key, so they may be sent only over TLS, and only to
// the store that holds the object.
func (c *CustomerKey) ExportHeaders(setHeaders func(algorithm, key, keyMD5 string)) error {
	s, err := c.material()
	if err != nil {
		return err
	}
	setHeaders(Algorithm, base64.StdEncoding.EncodeToString(s.b[:]), c.MD5())
	return nil
}
