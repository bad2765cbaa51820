package s3

import (
	"holdfast/identity/policy"
	"holdfast/object"
	"holdfast/seal"
)

// Encryption headers, spelled exactly as they are sent.
const (
	wireSSE               = "x-amz-server-side-encryption"
	wireCustomerAlgorithm = "x-amz-server-side-encryption-customer-algorithm"
	wireCustomerMD5       = "x-amz-server-side-encryption-customer-key-MD5"
)

// parseWriteEncryption determines the encryption of a new object or multipart upload from the
// request headers or the bucket default.
func (c *call) parseWriteEncryption(b *object.BucketInfo) error {
	requested, err := c.keys.SSEHeaders(c.r.Header).Parse()
	if err != nil {
		return err
	}
	if err := c.keys.ParseCustomer(c.r.Header); err != nil {
		return err
	}
	if c.keys.Customer != nil {
		return c.s.buckets.CheckSSECAllowed(b)
	}
	byDefault, err := c.s.buckets.DefaultSSE(b)
	if err != nil {
		return err
	}
	c.keys.SSE = requested.Resolve(byDefault)
	if err := c.s.buckets.ResolveKeyID(&c.keys.SSE); err != nil {
		return err
	}
	return c.authorizeMasterKey(policy.KMSGenerateDataKey, c.keys.SSE)
}

// parsePartEncryption parses the SSE-C key of a part, and checks that the bucket has not
// blocked SSE-C since the upload was created.
func (c *call) parsePartEncryption(b *object.BucketInfo) error {
	if err := c.keys.ParseUpload(c.r.Header); err != nil || c.keys.Customer == nil {
		return err
	}
	return c.s.buckets.CheckSSECAllowed(b)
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
	if c.keys.Customer == nil {
		return
	}
	h.set(wireCustomerAlgorithm, seal.Algorithm)
	h.set(wireCustomerMD5, c.keys.Customer.MD5())
}
