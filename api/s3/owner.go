package s3

import (
	"strings"

	"holdfast/api/s3/s3err"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
)

// ownerID returns the ID to store when the caller becomes the owner of an object or the initiator
// of an upload. It returns "" if the caller's account owns the bucket.
func (c *call) ownerID() string {
	if b, err := c.bucketInfo(); err == nil && b.Owner == c.principal.Account.Canonical {
		return ""
	}
	return c.principal.Account.Canonical
}

// Request headers that specify the expected bucket owner and who pays for the request.
const (
	headerExpectedOwner       = "X-Amz-Expected-Bucket-Owner"
	headerSourceExpectedOwner = "X-Amz-Source-Expected-Bucket-Owner"
	headerRequestPayer        = "X-Amz-Request-Payer"
)

// matchExpectedOwner returns an error unless the header values equal the owner's canonical ID or
// account ID.
func (s *Server) matchExpectedOwner(values []string, canonicalID string) error {
	switch text := strings.Join(values, ","); {
	case text == canonicalID || text == s.buckets.AccountID(canonicalID):
		return nil
	case isHex(text, len(canonicalID)) || isHex(text, accountDigits) && strings.Trim(text, "0123456789") == "":
		return s3err.Standard(kind.AccessDenied)
	default:
		return kind.New(kind.InvalidBucketOwner, "The value of the expected bucket owner parameter must be an AWS Account ID... [%s]", text)
	}
}

const accountDigits = 12

func isHex(s string, length int) bool {
	return len(s) == length && strings.Trim(s, "0123456789abcdef") == ""
}

// checkExpectedOwner enforces the x-amz-expected-bucket-owner header.
func (c *call) checkExpectedOwner() error {
	want, ok := c.r.Header[headerExpectedOwner]
	if !ok || c.level == levelService || c.route.op == opCreateBucket {
		return nil
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	return c.s.matchExpectedOwner(want, b.Owner)
}

// checkSourceOwner enforces the x-amz-source-expected-bucket-owner header of a copy.
func (c *call) checkSourceOwner(bucket string) error {
	want, ok := c.r.Header[headerSourceExpectedOwner]
	if !ok {
		return nil
	}
	b, err := c.s.cfg.Engine.HeadBucket(c.ctx, bucket)
	if err != nil {
		return err
	}
	return c.s.matchExpectedOwner(want, b.Owner)
}

// writerID returns the ID that records the caller as the writer of an object. All sessions of a
// role share one ID.
func writerID(who *policy.Principal) string {
	switch who.Type {
	case policy.Anonymous:
		return object.AnonymousWriter
	case policy.AssumedRole:
		role, _, _ := strings.Cut(who.ID, ":")
		return role
	}
	return who.ID
}
