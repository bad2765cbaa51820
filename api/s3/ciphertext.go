package s3

import (
	"net/http"
	"strings"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/bucket/notification"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/object/ciphertext"
)

// canTransferCiphertext reports whether the caller is an unrestricted root user and the request's
// signature covers the ciphertext header.
//
// This permission is deliberately not a policy action, because s3:Get* and s3:* would match it.
// Callers with those permissions could then read the metadata of SSE-C objects without the key, and
// keep envelopes that remain usable after a key rotation. The header must be signed so that the
// holder of a presigned URL cannot add it.
func (c *call) canTransferCiphertext() bool {
	who := c.principal
	return who.IsRoot() && !who.Temporary && len(who.Session) == 0 &&
		!c.identity.Presigned && c.identity.IsHeaderSigned(strings.ToLower(ciphertext.Header))
}

// authorizeCiphertext checks that the caller may transfer ciphertext to or from the bucket. This
// check is in addition to the operation's normal authorization.
func (c *call) authorizeCiphertext() (*object.BucketInfo, error) {
	b, err := c.bucketInfo()
	if err == nil && (!c.canTransferCiphertext() || c.s.buckets.AccountID(b.Owner) != c.principal.Account.ID) {
		return nil, kind.New(kind.AccessDenied, "Only the root user of the bucket's account can transfer SSE-C objects without their keys.")
	}
	return b, err
}

// setCiphertextSupportHeader sets the response header that indicates whether the caller can upload
// ciphertext. It does so only for requests that query this capability.
func (c *call) setCiphertextSupportHeader(h *headers) {
	switch {
	case c.header(ciphertext.Header) == "" || !c.s.cfg.Engine.SupportsCiphertext():
	case c.canTransferCiphertext():
		h.set(ciphertext.Header, ciphertext.Accepted)
	default:
		h.set(ciphertext.Header, ciphertext.Refused)
	}
}

// serveCiphertext implements GetObject and HeadObject for the ciphertext of an SSE-C version.
func (c *call) serveCiphertext(version string) error {
	if _, err := c.authorizeCiphertext(); err != nil {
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
	c.publishAccessEvent(&v.Info, accessEventName(c.r.Method))
	if c.r.Method == head {
		c.w.WriteHeader(http.StatusOK)
		return nil
	}
	return v.WriteFrames(c.ctx, &c.w, 0, len(v.Records))
}

// putCiphertext implements PutObject for the ciphertext of an SSE-C version. It reports the
// transfer state in the same way as putReplica.
func (c *call) putCiphertext(attributes object.Attributes) error {
	for _, name := range []string{params.IfMatch, params.IfNoneMatch} {
		if _, ok := c.r.Header[name]; ok {
			return params.UnsupportedConditionError(name, "An upload of ciphertext cannot be conditional")
		}
	}
	b, err := c.authorizeCiphertext()
	if err != nil {
		return err
	}
	descriptor, err := ciphertext.Parse(c.header(ciphertext.Header))
	if err != nil {
		return err
	}
	sealed := &object.SealedData{Descriptor: descriptor, RotationDenied: c.authorizeKeyAction(policy.UpdateObjectEncryption, authz.ScopeKey, c.key)}
	if err := c.s.buckets.ApplySSECBlock(b, sealed); err != nil {
		return err
	}
	if sealed.Body, err = c.openTransferBody(); err != nil {
		return err
	}
	missing, err := c.s.cfg.Engine.RestoreSealed(c.ctx, &object.Adoption{Bucket: c.bucket, Key: c.key, Sealed: sealed, Attributes: attributes,
		Events: c.eventsFunc(c.key, notification.ObjectCreatedPut, "")})
	if err != nil {
		return err
	}
	c.w.sendTransferState(ciphertext.Header, missing)
	return nil
}
