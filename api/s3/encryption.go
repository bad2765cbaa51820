package s3

import (
	"strings"

	"holdfast/bucket/encryption"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal"
)

// Encryption header names and their parts.
const (
	prefixCustomer       = "X-Amz-Server-Side-Encryption-Customer-"
	prefixSourceCustomer = "X-Amz-Copy-Source-Server-Side-Encryption-Customer-"
	prefixSourceShort    = "X-Amz-Copy-Source-Server-Side-Encryption-"
	headerSSE            = "X-Amz-Server-Side-Encryption"
	suffixAlgorithm      = "Algorithm"
	suffixKey            = "Key"
	suffixKeyMD5         = "Key-Md5"

	wireSSE               = "x-amz-server-side-encryption"
	wireCustomerAlgorithm = "x-amz-server-side-encryption-customer-algorithm"
	wireCustomerMD5       = "x-amz-server-side-encryption-customer-key-MD5"
)

// detectSSECHeader sets c.customerSent if name, which must be in canonical form, is the name of an
// SSE-C header. It returns an error for a common misspelling of the SSE-C headers for a copy
// source.
func (c *call) detectSSECHeader(name string) error {
	switch {
	case strings.HasPrefix(name, prefixCustomer), strings.HasPrefix(name, prefixSourceCustomer):
		c.customerSent = true
	case strings.HasPrefix(name, prefixSourceShort):
		right := strings.ToLower(prefixSourceCustomer + name[len(prefixSourceShort):])
		return kind.New(kind.SSECMisspelledHeaders, "The header %s is not valid. To specify the encryption key of the copy source, use %s", strings.ToLower(name), right)
	}
	return nil
}

// parseCustomerKey parses the SSE-C headers of the object or copy destination.
func (c *call) parseCustomerKey() (err error) {
	c.customer, err = c.extractCustomerKey(prefixCustomer)
	return err
}

// parseSourceCustomerKey parses the SSE-C headers of the copy source.
func (c *call) parseSourceCustomerKey() (err error) {
	c.sourceCustomer, err = c.extractCustomerKey(prefixSourceCustomer)
	return err
}

// extractCustomerKey parses the three SSE-C headers with the given prefix. It removes the key from
// the request so that it cannot be logged later. The string allocated by net/http stays in memory
// until it is garbage collected.
func (c *call) extractCustomerKey(prefix string) (*seal.CustomerKey, error) {
	if !c.customerSent {
		return nil, nil
	}
	h := c.r.Header
	algorithm, key, md5 := h[prefix+suffixAlgorithm], h[prefix+suffixKey], h[prefix+suffixKeyMD5]
	delete(h, prefix+suffixKey)
	if len(algorithm) == 0 && len(key) == 0 && len(md5) == 0 {
		return nil, nil
	}
	if len(algorithm) > 1 || len(key) > 1 || len(md5) > 1 {
		return nil, badArgument("An SSE-C header was given more than once.")
	}
	return seal.ParseCustomerKey(firstValue(algorithm), firstValue(key), firstValue(md5))
}

func firstValue(v []string) string {
	if len(v) == 0 {
		return ""
	}
	return v[0]
}

// sseHeaders returns the request's SSE-S3 and SSE-KMS headers.
func (c *call) sseHeaders() seal.SSEHeaders {
	h := c.r.Header
	return seal.SSEHeaders{Method: h[headerSSE], KeyID: h[headerSSE+"-Aws-Kms-Key-Id"], Context: h[headerSSE+"-Context"],
		BucketKey: h[headerSSE+"-Bucket-Key-Enabled"], Customer: c.hasSSECHeaders()}
}

// parseWriteEncryption determines the encryption of a new object or multipart upload from the
// request headers or the bucket default.
func (c *call) parseWriteEncryption() error {
	requested, err := c.sseHeaders().Parse()
	if err != nil {
		return err
	}
	if err := c.parseCustomerKey(); err != nil {
		return err
	}
	conf, err := c.bucketEncryption()
	if err != nil {
		return err
	}
	if c.customer != nil {
		return c.checkSSECAllowed(conf)
	}
	c.sse = requested.Resolve(bucketSSE(conf))
	if c.sse.Method == seal.SSEKMS {
		if c.sse.KeyID, err = c.s.cfg.KMSNames.ParseKeyID(c.sse.KeyID); err != nil {
			return err
		}
	}
	return c.authorizeMasterKey(policy.KMSGenerateDataKey, c.sse)
}

// parseUploadEncryption parses the SSE-C key for an operation on an existing multipart upload. Some
// clients, such as mc, repeat the SSE-S3 or SSE-KMS headers on these requests. Those headers are
// ignored, because the encryption was chosen when the upload was created.
func (c *call) parseUploadEncryption() error {
	if h := c.sseHeaders(); h.Customer {
		if err := h.CheckAbsent(); err != nil {
			return err
		}
	}
	return c.parseCustomerKey()
}

// parsePartEncryption is like parseUploadEncryption, but also checks that the bucket has not
// blocked SSE-C since the upload was created.
func (c *call) parsePartEncryption() error {
	if err := c.parseUploadEncryption(); err != nil || c.customer == nil {
		return err
	}
	conf, err := c.bucketEncryption()
	if err != nil {
		return err
	}
	return c.checkSSECAllowed(conf)
}

// bucketEncryption returns the encryption configuration of the request's bucket.
func (c *call) bucketEncryption() (*encryption.Config, error) {
	b, err := c.bucketInfo()
	if err != nil {
		return nil, err
	}
	return defaultEncryption(b)
}

func (c *call) checkSSECAllowed(conf *encryption.Config) error {
	if conf.BlocksSSEC(c.s.cfg.BlockSSEC) {
		return standardError(kind.SSECBlocked)
	}
	return nil
}

// defaultEncryption returns the encryption configuration of b, or nil if it has none.
func defaultEncryption(b *object.BucketInfo) (*encryption.Config, error) {
	doc := b.Documents[settingEncryption]
	if len(doc) == 0 {
		return nil, nil
	}
	conf, err := encryption.Parse(string(doc))
	if err != nil { // fail rather than store the object unencrypted
		return nil, kind.Wrap(kind.Corrupt, err, "cannot parse the encryption settings of bucket %q", b.Name)
	}
	return conf, nil
}

func bucketSSE(conf *encryption.Config) seal.SSE {
	if conf == nil {
		return seal.SSE{}
	}
	s := seal.SSE{KeyID: conf.KeyID, BucketKey: conf.BucketKey}
	switch conf.Algorithm {
	case encryption.SSES3:
		s.Method = seal.SSES3
	case encryption.SSEKMS:
		s.Method = seal.SSEKMS
	}
	return s
}

// parseReadEncryption parses the SSE-C key for reading an object and rejects other encryption
// headers.
func (c *call) parseReadEncryption() error {
	if err := c.sseHeaders().CheckAbsent(); err != nil {
		return err
	}
	return c.parseCustomerKey()
}

// hasSSECHeaders reports whether the request has an SSE-C header for the object or copy
// destination.
func (c *call) hasSSECHeaders() bool {
	if !c.customerSent {
		return false
	}
	h := c.r.Header
	return len(h[prefixCustomer+suffixAlgorithm])+len(h[prefixCustomer+suffixKey])+len(h[prefixCustomer+suffixKeyMD5]) > 0
}

// setEncryptionHeaders adds the object's encryption to the response. For SSE-C it returns only the
// algorithm and the MD5 of the key.
func (c *call) setEncryptionHeaders(h *headers, sse seal.SSE) {
	if sse.Method != 0 {
		h.set(wireSSE, sse.Method.Header())
	}
	if sse.Method == seal.SSEKMS {
		h.set(wireSSE+"-aws-kms-key-id", c.s.cfg.KMSNames.ARN(sse.KeyID))
		if sse.BucketKey {
			h.set(wireSSE+"-bucket-key-enabled", "true")
		}
	}
	if c.customer == nil {
		return
	}
	h.set(wireCustomerAlgorithm, seal.Algorithm)
	h.set(wireCustomerMD5, c.customer.MD5())
}
