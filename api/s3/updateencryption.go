package s3

import (
	"net/http"
	"strings"

	"holdfast/api/s3/s3err"
	"holdfast/bucket/encryption"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/object"
	"holdfast/seal"
)

const (
	opUpdateEncryption = "UpdateObjectEncryption"
	// eventEncryption is the event for a key rotation. It triggers replication, but no event
	// notification.
	eventEncryption = "ObjectEncryption:Update"
)

// updateObjectEncryption implements UpdateObjectEncryption. As on AWS, it switches an SSE-S3 or
// SSE-KMS version to the SSE-KMS key specified in the body. As an extension, it also rotates the
// key of an SSE-C version. The old and new keys are sent in the same headers as for CopyObject.
func (c *call) updateObjectEncryption() error {
	if c.identity.Version == sigv4.VersionTwo {
		return s3err.BadRequest("Requests that modify an object encryption configuration require Signature Version 4.")
	}
	version, err := c.query.VersionID()
	if err != nil {
		return err
	}
	if err := c.keys.SSEHeaders(c.r.Header).CheckAbsent(); err != nil {
		return err
	}
	body, err := c.readBody(encryption.MaxBytes, c.encryptionChecksumMode())
	if err != nil {
		return err
	}
	if c.keys.CustomerSent {
		err = c.parseKeyRotation(body)
	} else if c.keys.SSE, err = c.parseNewEncryption(body); err == nil {
		err = c.authorizeMasterKey(policy.KMSGenerateDataKey, c.keys.SSE)
	}
	if err != nil {
		return err
	}
	info, err := c.s.cfg.Engine.Rewrap(c.ctx, object.RewrapRequest{
		Bucket: c.bucket, Key: c.key, VersionID: version, OldKey: c.keys.Source, NewKey: c.keys.Customer, SSE: c.keys.SSE,
		Authorize: c.authorizeRewrap, Events: c.eventsFunc(c.key, eventEncryption, ""),
	})
	if err != nil {
		c.addDeleteMarkerHeaders(&info)
		return err
	}
	c.w.setVersionHeader(info.VersionID)
	h := newHeaders(c.w.Header())
	c.setEncryptionHeaders(&h, info.SSE)
	c.w.sendEmpty(http.StatusOK)
	return nil
}

// encryptionChecksumMode returns the checksum mode for UpdateObjectEncryption. As on AWS, a
// checksum is required if the request has a body.
func (c *call) encryptionChecksumMode() checksumMode {
	if c.payload.DecodedLength == 0 {
		return checksumOptional
	}
	return checksumRequired
}

// authorizeRewrap checks the permissions that depend on the version being rewrapped: access to that
// exact version, and kms:Decrypt on its current master key.
func (c *call) authorizeRewrap(info *object.Info) error {
	if err := c.reauthorizeObject(info); err != nil {
		return err
	}
	return c.authorizeMasterKey(policy.KMSDecrypt, info.SSE)
}

// parseKeyRotation parses the old and the new SSE-C key.
func (c *call) parseKeyRotation(body string) error {
	if err := c.keys.ParseSource(c.r.Header); err != nil {
		return err
	}
	if err := c.keys.ParseCustomer(c.r.Header); err != nil {
		return err
	}
	switch {
	case body != "":
		return s3err.BadRequest("A request that changes an SSE-C key must not have a body. The encryption type of an SSE-C object cannot be changed in place.")
	case c.keys.Customer == nil || c.keys.Source == nil:
		return s3err.BadRequest("To change an SSE-C key, send the old key in the x-amz-copy-source-server-side-encryption-customer-* headers and the new key in the x-amz-server-side-encryption-customer-* headers.")
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	return c.s.buckets.CheckSSECAllowed(b)
}

// parseNewEncryption parses an ObjectEncryption document.
func (c *call) parseNewEncryption(body string) (seal.SSE, error) {
	arn, bucketKey, err := encryption.ParseUpdate(body)
	if err != nil {
		return seal.SSE{}, err
	}
	name, err := c.s.cfg.KMSNames.ParseKeyID(arn)
	return seal.SSE{Method: seal.SSEKMS, KeyID: name, BucketKey: bucketKey}, err
}

// updateEncryptionConditionKey returns the value of an encryption condition key for
// UpdateObjectEncryption. That operation specifies the encryption method and the master key in the
// request body instead of in headers.
func (c *call) updateEncryptionConditionKey(key string) []string {
	body, err := c.readBodyOnce(encryption.MaxBytes, c.encryptionChecksumMode())
	if err != nil {
		return nil
	}
	sse, err := c.parseNewEncryption(body)
	switch {
	case err != nil:
		return nil
	case strings.HasSuffix(key, "-key-id"):
		return []string{c.s.cfg.KMSNames.ARN(sse.KeyID)}
	}
	return []string{sse.Method.Header()}
}
