package params

import (
	"net/http"
	"strings"

	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
	"holdfast/seal"
)

// Encryption header names and their parts.
const (
	prefixCustomer          = "X-Amz-Server-Side-Encryption-Customer-"
	prefixSourceCustomer    = "X-Amz-Copy-Source-Server-Side-Encryption-Customer-"
	prefixSourceShort       = "X-Amz-Copy-Source-Server-Side-Encryption-"
	HeaderSSE               = "X-Amz-Server-Side-Encryption"
	HeaderCustomerAlgorithm = prefixCustomer + suffixAlgorithm
	suffixAlgorithm         = "Algorithm"
	suffixKey               = "Key"
	suffixKeyMD5            = "Key-Md5"
)

// Encryption holds the encryption that a request specifies. Call Zero when the request ends.
type Encryption struct {
	SSE          seal.SSE          // server-managed encryption of the object or copy destination
	Customer     *seal.CustomerKey // SSE-C key of the object or copy destination, or nil
	Source       *seal.CustomerKey // SSE-C key of the copy source, or nil
	CustomerSent bool              // the request has an SSE-C header
}

// Zero erases the request's SSE-C keys from memory.
func (e *Encryption) Zero() {
	e.Customer.Zero()
	e.Source.Zero()
}

// Detect sets e.CustomerSent if name, which must be in canonical form, is the name of an
// SSE-C header. It returns an error for a common misspelling of the SSE-C headers for a copy
// source.
func (e *Encryption) Detect(name string) error {
	switch {
	case strings.HasPrefix(name, prefixCustomer), strings.HasPrefix(name, prefixSourceCustomer):
		e.CustomerSent = true
	case strings.HasPrefix(name, prefixSourceShort):
		right := strings.ToLower(prefixSourceCustomer + name[len(prefixSourceShort):])
		return kind.New(kind.SSECMisspelledHeaders, "The header %s is not valid. To specify the encryption key of the copy source, use %s", strings.ToLower(name), right)
	}
	return nil
}

// ParseCustomer parses the SSE-C headers of the object or copy destination.
func (e *Encryption) ParseCustomer(h http.Header) (err error) {
	e.Customer, err = e.extractKey(h, prefixCustomer)
	return err
}

// ParseSource parses the SSE-C headers of the copy source.
func (e *Encryption) ParseSource(h http.Header) (err error) {
	e.Source, err = e.extractKey(h, prefixSourceCustomer)
	return err
}

// extractKey parses the three SSE-C headers with the given prefix. It removes the key from
// the request so that it cannot be logged later. The string allocated by net/http stays in memory
// until it is garbage collected.
func (e *Encryption) extractKey(h http.Header, prefix string) (*seal.CustomerKey, error) {
	if !e.CustomerSent {
		return nil, nil
	}
	algorithm, key, md5 := h[prefix+suffixAlgorithm], h[prefix+suffixKey], h[prefix+suffixKeyMD5]
	delete(h, prefix+suffixKey)
	if len(algorithm) == 0 && len(key) == 0 && len(md5) == 0 {
		return nil, nil
	}
	if len(algorithm) > 1 || len(key) > 1 || len(md5) > 1 {
		return nil, s3err.BadArgument("An SSE-C header was given more than once.")
	}
	return seal.ParseCustomerKey(First(algorithm), First(key), First(md5))
}

// SSEHeaders returns the request's SSE-S3 and SSE-KMS headers.
func (e *Encryption) SSEHeaders(h http.Header) seal.SSEHeaders {
	customer := e.CustomerSent && len(h[prefixCustomer+suffixAlgorithm])+len(h[prefixCustomer+suffixKey])+len(h[prefixCustomer+suffixKeyMD5]) > 0
	return seal.SSEHeaders{Method: h[HeaderSSE], KeyID: h[HeaderSSE+"-Aws-Kms-Key-Id"], Context: h[HeaderSSE+"-Context"],
		BucketKey: h[HeaderSSE+"-Bucket-Key-Enabled"], Customer: customer}
}

// ParseUpload parses the SSE-C key for an operation on an existing multipart upload. Some
// clients, such as mc, repeat the SSE-S3 or SSE-KMS headers on these requests. Those headers are
// ignored, because the encryption was chosen when the upload was created.
func (e *Encryption) ParseUpload(h http.Header) error {
	if sse := e.SSEHeaders(h); sse.Customer {
		if err := sse.CheckAbsent(); err != nil {
			return err
		}
	}
	return e.ParseCustomer(h)
}

// ParseRead parses the SSE-C key for reading an object and rejects other encryption
// headers.
func (e *Encryption) ParseRead(h http.Header) error {
	if err := e.SSEHeaders(h).CheckAbsent(); err != nil {
		return err
	}
	return e.ParseCustomer(h)
}
