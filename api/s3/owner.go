package s3

import (
	"strings"

	"holdfast/bucket/acl"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
)

// displayOwner returns the user to show in a listing for the given canonical ID. It returns the
// bucket owner if the ID is empty or ACLs are disabled.
func (c *call) displayOwner(canonicalID string) acl.User {
	if b, err := c.bucketInfo(); err == nil && (canonicalID == "" || !c.s.rulesFor(b).aclsEnabled()) {
		canonicalID = b.Owner
	}
	return c.s.aclUser(canonicalID)
}

// ownerID returns the ID to store when the caller becomes the owner of an object or the initiator
// of an upload. It returns "" if the caller's account owns the bucket.
func (c *call) ownerID() string {
	if b, err := c.bucketInfo(); err == nil && b.Owner == c.principal.Account.Canonical {
		return ""
	}
	return c.principal.Account.Canonical
}

// writerID returns the ID that records the caller as the writer of an object. All sessions of a
// role share one ID.
func (c *call) writerID() string {
	switch c.principal.Type {
	case policy.Anonymous:
		return object.AnonymousWriter
	case policy.AssumedRole:
		role, _, _ := strings.Cut(c.principal.ID, ":")
		return role
	}
	return c.principal.ID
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
	case text == canonicalID || text == s.accountID(canonicalID):
		return nil
	case isHex(text, len(canonicalID)) || isHex(text, accountDigits) && strings.Trim(text, "0123456789") == "":
		return standardError(kind.AccessDenied)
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
