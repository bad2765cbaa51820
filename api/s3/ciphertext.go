package s3

import (
	"context"
	"net/http"
	"strings"

	"holdfast/bucket/encryption"
	"holdfast/bucket/notification"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/object/ciphertext"
)

// ciphertextStore reads and writes SSE-C versions without their keys, for imports and rescues.
type ciphertextStore interface {
	SupportsCiphertext() bool
	OpenSealed(ctx context.Context, bucket, key, version string) (*object.SealedVersion, error)
	RestoreSealed(ctx context.Context, a *object.Adoption) (missing int, err error)
}

// mayTransferCiphertext reports whether the caller is an unrestricted root user that has signed the
// request for ciphertext.
//
// No policy can grant this. An action would be included in s3:Get* and s3:*, whose holders could
// then read the metadata of SSE-C objects without the key, and keep envelopes that outlast a
// rotation. The signature is required so that the holder of a presigned URL cannot add the header.
func (c *call) mayTransferCiphertext() bool {
	who := c.principal
	return who.IsRoot() && !who.Temporary && len(who.Session) == 0 &&
		!c.identity.Presigned && c.identity.IsHeaderSigned(strings.ToLower(ciphertext.Header))
}

// authorizeCiphertext checks the permission that a transfer of ciphertext needs in addition to the
// permissions of its operation.
func (c *call) authorizeCiphertext() error {
	b, err := c.bucketInfo()
	if err == nil && (!c.mayTransferCiphertext() || c.s.accountID(b.Owner) != c.principal.Account.ID) {
		return kind.New(kind.AccessDenied, "Only the root user of the bucket's account can transfer SSE-C objects without their keys.")
	}
	return err
}

// setCiphertextSupportHeader sets the response header that indicates whether the caller can upload
// ciphertext. It does so only for requests that query this capability.
func (c *call) setCiphertextSupportHeader(h *headers) {
	switch {
	case c.header(ciphertext.Header) == "" || !c.s.cfg.Engine.SupportsCiphertext():
	case c.mayTransferCiphertext():
		h.set(ciphertext.Header, ciphertext.Accepted)
	default:
		h.set(ciphertext.Header, ciphertext.Refused)
	}
}

// serveCiphertext implements GetObject and HeadObject for the ciphertext of an SSE-C version.
func (c *call) serveCiphertext(version string) error {
	if err := c.authorizeCiphertext(); err != nil {
		return err
	}
	v, err := c.s.cfg.Engine.OpenSealed(c.ctx, c.bucket, c.key, version)
	if err != nil {
		return err
	}
	if err := c.reauthorizeObject(&v.Info); err != nil {
		return err
	}
	descriptor, err := v.Descriptor.Encode()
	if err != nil {
		return err
	}
	h := newHeaders(c.w.Header())
	c.setObjectHeaders(&h, &object.Reader{Info: v.Info, Length: ciphertext.BodySize(v.Records)}, nil)
	h.set(ciphertext.Header, descriptor)
	c.w.status = http.StatusOK
	c.publishAccessEvent(&v.Info, c.accessEventName())
	if c.r.Method == head {
		c.w.WriteHeader(http.StatusOK)
		return nil
	}
	return v.WriteFrames(c.ctx, c.w, 0, len(v.Records))
}

// putCiphertext implements PutObject for the ciphertext of an SSE-C version. The response has the
// same meaning as for a replica.
func (c *call) putCiphertext(attributes object.Attributes) error {
	for _, name := range []string{ifMatch, ifNoneMatch} {
		if _, ok := c.r.Header[name]; ok {
			return unsupportedCondition(name, "An upload of ciphertext cannot be conditional")
		}
	}
	if err := c.authorizeCiphertext(); err != nil {
		return err
	}
	descriptor, err := ciphertext.Parse(c.header(ciphertext.Header))
	if err != nil {
		return err
	}
	conf, err := c.bucketEncryption()
	if err != nil {
		return err
	}
	sealed := &object.SealedData{Descriptor: descriptor}
	c.applySSECBlock(sealed, conf)
	if sealed.Body, err = c.openTransferBody(); err != nil {
		return err
	}
	missing, err := c.s.cfg.Engine.RestoreSealed(c.ctx, &object.Adoption{Bucket: c.bucket, Key: c.key, Sealed: sealed, Attributes: attributes,
		Events: c.eventsFunc(c.key, notification.ObjectCreatedPut, "")})
	if err != nil {
		return err
	}
	c.sendTransferState(ciphertext.Header, missing)
	return nil
}

// applySSECBlock prevents sealed from creating a version if the bucket blocks SSE-C.
func (c *call) applySSECBlock(sealed *object.SealedData, conf *encryption.Config) {
	if c.checkSSECAllowed(conf) != nil {
		sealed.Blocked = kind.New(kind.InvalidRequest, "The destination bucket blocks SSE-C")
	}
}
