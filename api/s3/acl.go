package s3

import (
	"cmp"
	"net/http"

	"holdfast/api/s3/authz"
	"holdfast/bucket/acl"
	"holdfast/bucket/notification"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// ACL request headers.
const (
	headerACL              = authz.HeaderACL
	headerGrantRead        = authz.HeaderGrantRead
	headerGrantWrite       = authz.HeaderGrantWrite
	headerGrantReadACP     = authz.HeaderGrantReadACP
	headerGrantWriteACP    = authz.HeaderGrantWriteACP
	headerGrantFullControl = authz.HeaderGrantFullControl
	headerOwnership        = authz.HeaderOwnership
)

func (c *call) aclHeaders() acl.Headers {
	return acl.Headers{Canned: c.header(headerACL), Read: c.header(headerGrantRead), Write: c.header(headerGrantWrite),
		ReadACP: c.header(headerGrantReadACP), WriteACP: c.header(headerGrantWriteACP), FullControl: c.header(headerGrantFullControl)}
}

// hasACLHeaders reports whether the request has a canned ACL or a grant header.
func (c *call) hasACLHeaders() bool { return c.aclHeaders().IsSet() }

// caller returns the caller's account as an ACL user. It returns the zero User for anonymous
// requests.
func (c *call) caller() acl.User {
	return acl.User{ID: c.principal.Account.Canonical, Name: c.principal.Account.Name}
}

// newObjectACL returns the ACL, including the owner, for the object being written. The result is
// cached for the request.
func (c *call) newObjectACL() (*acl.List, error) {
	if c.newACL.list == nil && c.newACL.err == nil {
		c.newACL.list, c.newACL.err = c.buildObjectACL()
	}
	return c.newACL.list, c.newACL.err
}

func (c *call) buildObjectACL() (*acl.List, error) {
	b, err := c.bucketInfo()
	if err != nil {
		return nil, err
	}
	r, h := c.s.rulesFor(b), c.aclHeaders()
	if h == (acl.Headers{Canned: "private"}) && !r.aclsEnabled() && c.caller().ID == b.Owner {
		h = acl.Headers{} // "private" is a no-op for the bucket owner, and some clients always send it
	}
	l, err := r.ownership.NewObjectACL(h, c.caller(), c.s.aclUser(b.Owner), grantees{c.s})
	switch off := r.ownership.CheckACLsEnabled(); {
	case err != nil && off != nil: // report that ACLs are disabled, which matters more than the invalid ACL
		return nil, off
	case err != nil:
		return nil, err
	}
	return l, r.block.CheckACL(l)
}

// grantsToOthers reports whether the ACL of a new object grants access to anyone except the object
// owner and the bucket owner. It returns false for an invalid ACL, which fails the request later.
func (c *call) grantsToOthers() bool {
	if !c.hasACLHeaders() {
		return false
	}
	l, err := c.newObjectACL()
	b, missing := c.bucketInfo()
	if err != nil || missing != nil {
		return false
	}
	for i := range l.Grants {
		if g := &l.Grants[i]; g.Group != "" || g.User.ID != l.Owner.ID && g.User.ID != b.Owner {
			return true
		}
	}
	return false
}

// applyObjectACL sets the ACL and the owner in the attributes of a new object. Default values are
// not stored.
func (c *call) applyObjectACL(attrs *object.Attributes) error {
	l, err := c.newObjectACL()
	if err != nil {
		return err
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	if l.Owner.ID != b.Owner {
		attrs.Owner = l.Owner.ID
	}
	if c.hasACLHeaders() && c.s.rulesFor(b).aclsEnabled() {
		attrs.ACL = []byte(xmlio.Marshal(l))
	}
	return nil
}

// applyBucketACL copies the ACL and the object ownership setting from the headers into req.
func (c *call) applyBucketACL(req *object.CreateBucketRequest) error {
	ownership, err := acl.ParseOwnershipHeader(c.r.Header[headerOwnership])
	if err != nil {
		return err
	}
	effective := c.s.cfg.DefaultOwnership
	if ownership != "" {
		req.Documents[settingOwnership], effective = []byte(xmlio.Marshal(ownership)), ownership
	}
	l, err := c.aclHeaders().ToACL(acl.Bucket, c.caller(), c.caller(), grantees{c.s})
	switch {
	case err != nil && effective == acl.Enforced:
		return standardError(kind.BucketACLNotAllowed)
	case err != nil:
		return err
	}
	if c.hasACLHeaders() && c.header(headerACL) != "private" {
		if err := effective.CheckBucketACL(l); err != nil {
			return err
		}
		req.Documents[settingACL] = []byte(xmlio.Marshal(l))
	}
	return nil
}

// checkOwnership returns an error if the new ownership setting would disable ACLs while the bucket
// ACL grants access to other accounts.
func checkOwnership(c *call, b *object.BucketInfo, setting xmlio.Writable, _ *object.BucketChange) error {
	return setting.(acl.Ownership).CheckBucketACL(c.s.rulesFor(b).acl)
}

// getBucketACL implements GetBucketAcl. If ACLs are disabled, it returns the private ACL.
func (c *call) getBucketACL() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	r := c.s.rulesFor(b)
	l := r.acl
	if l == nil {
		return kind.New(kind.Corrupt, "the ACL of bucket %q is corrupt; set it again", b.Name)
	}
	if !r.aclsEnabled() {
		if l, err = c.s.parseStoredACL(nil, b.Owner); err != nil {
			return err
		}
	}
	c.sendDocument([]byte(xmlio.Marshal(l)))
	return nil
}

// putBucketACL implements PutBucketAcl.
func (c *call) putBucketACL() error {
	text, err := c.readBody(acl.MaxBytes, checksumOptional)
	if err != nil {
		return err
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	l, err := c.parseRequestACL(text, acl.Bucket, b, c.s.aclUser(b.Owner))
	if err != nil {
		return err
	}
	if _, err := c.s.cfg.Engine.UpdateBucket(c.ctx, c.bucket, object.BucketChange{Documents: map[string][]byte{settingACL: []byte(xmlio.Marshal(l))}}); err != nil {
		return err
	}
	c.sendEmpty(http.StatusOK)
	return nil
}

// parseRequestACL parses and validates the ACL in the request's headers or body.
func (c *call) parseRequestACL(body string, target acl.Target, b *object.BucketInfo, owner acl.User) (list *acl.List, err error) {
	r, h := c.s.rulesFor(b), c.aclHeaders()
	if err := h.CheckHeadersOrBody(body != ""); err != nil {
		return nil, err
	}
	if body != "" {
		if list, err = acl.Parse(body, grantees{c.s}); err == nil {
			err = list.CheckOwner(owner)
		}
	} else {
		list, err = h.ToACL(target, owner, c.s.aclUser(b.Owner), grantees{c.s})
	}
	if err != nil {
		return nil, err
	}
	if err := r.ownership.CheckACLsEnabled(); err != nil { // AWS reports errors in the ACL itself first
		return nil, err
	}
	return list, r.block.CheckACL(list)
}

// getObjectACL implements GetObjectAcl.
func (c *call) getObjectACL() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	i, err := c.statObject()
	if err != nil {
		return err
	}
	if !c.s.rulesFor(b).aclsEnabled() {
		i.Owner, i.ACL = "", nil
	}
	l := c.objectACL(b.Owner, &i)
	if l == nil {
		return kind.New(kind.Corrupt, "the ACL of an object in bucket %q is corrupt; set it again", b.Name)
	}
	c.setVersionHeader(i.VersionID)
	c.sendDocument([]byte(xmlio.Marshal(l)))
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
	owner := i.Owner
	owner = cmp.Or(owner, b.Owner)
	l, err := c.parseRequestACL(text, acl.Object, b, c.s.aclUser(owner))
	if err != nil {
		return err
	}
	if err := c.updateObject(object.UpdateRequest{ACL: []byte(xmlio.Marshal(l)), EventsFunc: c.eventsFunc(c.key, notification.ObjectACLPut, "")}); err != nil {
		return err
	}
	c.sendEmpty(http.StatusOK)
	return nil
}
