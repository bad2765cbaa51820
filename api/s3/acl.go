package s3

import (
	"cmp"
	"net/http"
	"slices"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/bucket/acl"
	"holdfast/bucket/notification"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// newObjectACL returns the ACL, including the owner, for the object being written. The result is
// cached for the request.
func (c *call) newObjectACL(b *object.BucketInfo) (*acl.List, error) {
	if c.newACL.list == nil && c.newACL.err == nil {
		writer := acl.User{ID: c.principal.Account.Canonical, Name: c.principal.Account.Name}
		c.newACL.list, c.newACL.err = c.s.buckets.NewObjectACL(b, params.ACL(c.r.Header), writer)
	}
	return c.newACL.list, c.newACL.err
}

// grantsToOthers reports whether the ACL of a new object grants access to anyone except the object
// owner and the bucket owner. It returns false for an invalid ACL, which fails the request later.
func (c *call) grantsToOthers() bool {
	b, err := c.bucketInfo()
	if err != nil || !params.ACL(c.r.Header).IsSet() {
		return false
	}
	l, err := c.newObjectACL(b)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(l.Grants, func(g acl.Grant) bool {
		return g.Group != "" || g.User.ID != l.Owner.ID && g.User.ID != b.Owner
	})
}

// mayPutIgnoredACL reports whether the request is a PutBucketAcl or PutObjectAcl that has no effect,
// from a caller who has s3:PutBucketPolicy. MinIO requires that permission for both operations, so
// policies that were written for it do not have the ACL actions.
func (c *call) mayPutIgnoredACL() bool {
	if c.route.op != "PutBucketAcl" && c.route.op != "PutObjectAcl" || c.identity.Anonymous {
		return false
	}
	b, err := c.bucketInfo()
	return err == nil && c.s.buckets.IgnoresACLs(b) && c.authorizeKeyAction(policy.PutBucketPolicy, authz.ScopeBucket, "") == nil
}

// applyObjectACL sets the ACL and the owner in the attributes of a new object. Default values are
// not stored.
func (c *call) applyObjectACL(b *object.BucketInfo, attrs *object.Attributes) error {
	l, err := c.newObjectACL(b)
	if err != nil {
		return err
	}
	if l.Owner.ID != b.Owner {
		attrs.Owner = l.Owner.ID
	}
	if params.ACL(c.r.Header).IsSet() && c.s.buckets.Rules(b).ACLsEnabled() {
		attrs.ACL = []byte(xmlio.Marshal(l))
	}
	return nil
}

// getObjectACL implements GetObjectAcl.
func (c *call) getObjectACL(b *object.BucketInfo) error {
	i, err := c.statObject()
	if err != nil {
		return err
	}
	if !c.s.buckets.Rules(b).ACLsEnabled() {
		i.Owner, i.ACL = "", nil
	}
	l := c.s.buckets.ObjectACL(c.ctx, c.bucket, b.Owner, &i)
	if l == nil {
		return kind.New(kind.Corrupt, "the ACL of an object in bucket %q is corrupt; set it again", b.Name)
	}
	c.sendSubresource(i.VersionID, l)
	return nil
}

// putObjectACL implements PutObjectAcl.
func (c *call) putObjectACL() error {
	text, err := c.readBody(acl.MaxBytes, checksumOptional)
	if err != nil {
		return err
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	i, err := c.statObject()
	if err != nil {
		return err
	}
	l, err := c.s.buckets.ParseACL(b, params.ACL(c.r.Header), text, acl.Object, cmp.Or(i.Owner, b.Owner))
	if err != nil {
		return err
	}
	if l == nil {
		c.w.setVersionHeader(i.VersionID)
		c.w.sendEmpty(http.StatusOK)
		return nil
	}
	return c.updateObject(object.UpdateRequest{ACL: []byte(xmlio.Marshal(l))}, notification.ObjectACLPut, http.StatusOK)
}
