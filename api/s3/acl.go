package s3

import (
	"cmp"
	"net/http"

	"holdfast/bucket/acl"
	"holdfast/bucket/notification"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// ACL request headers.
const (
	headerACL              = "X-Amz-Acl"
	headerGrantRead        = "X-Amz-Grant-Read"
	headerGrantWrite       = "X-Amz-Grant-Write"
	headerGrantReadACP     = "X-Amz-Grant-Read-Acp"
	headerGrantWriteACP    = "X-Amz-Grant-Write-Acp"
	headerGrantFullControl = "X-Amz-Grant-Full-Control"
	headerOwnership        = "X-Amz-Object-Ownership"
)

var listHeaders = []string{headerACL, headerGrantRead, headerGrantWrite, headerGrantReadACP, headerGrantWriteACP, headerGrantFullControl}

func (c *call) aclHeaders() acl.Headers {
	return acl.Headers{Canned: c.header(headerACL), Read: c.header(headerGrantRead), Write: c.header(headerGrantWrite),
		ReadACP: c.header(headerGrantReadACP), WriteACP: c.header(headerGrantWriteACP), FullControl: c.header(headerGrantFullControl)}
}

// hasACLHeaders reports whether the request has a canned ACL or a grant header.
func (c *call) namesList() bool { return c.aclHeaders().Any() }

// caller returns the caller's account as an ACL user. It returns the zero User for anonymous
// requests.
func (c *call) caller() acl.User {
	return acl.User{ID: c.who.Account.Canonical, Name: c.who.Account.Name}
}

// newObjectACL returns the ACL, including the owner, for the object being written. The result is
// cached for the request.
func (c *call) newList() (*acl.List, error) {
	if c.made.list == nil && c.made.err == nil {
		c.made.list, c.made.err = c.makeList()
	}
	return c.made.list, c.made.err
}

func (c *call) makeList() (*acl.List, error) {
	b, err := c.bucketInfo()
	if err != nil {
		return nil, err
	}
	r, h := c.s.rulesOf(b), c.aclHeaders()
	if h == (acl.Headers{Canned: "private"}) && !r.listsCount() && c.caller().ID == b.Owner {
		h = acl.Headers{} // "private" is a no-op for the bucket owner, and some clients always send it
	}
	l, err := r.ownership.NewObject(h, c.caller(), c.s.user(b.Owner), grantees{c.s})
	switch off := r.ownership.CheckSet(); {
	case err != nil && off != nil: // report that ACLs are disabled, which matters more than the invalid ACL
		return nil, off
	case err != nil:
		return nil, err
	}
	return l, r.block.CheckList(l)
}

// grantsToOthers reports whether the ACL of a new object grants access to anyone except the object
// owner and the bucket owner. It returns false for an invalid ACL, which fails the request later.
func (c *call) givesAway() bool {
	if !c.namesList() {
		return false
	}
	l, err := c.newList()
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

// applyObjectACL sets the ACL and the owner of a new object in a. Default values are not stored.
func (c *call) takeList(a *object.Attributes) error {
	l, err := c.newList()
	if err != nil {
		return err
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	if l.Owner.ID != b.Owner {
		a.Owner = l.Owner.ID
	}
	if c.namesList() && c.s.rulesOf(b).listsCount() {
		a.ACL = []byte(xmlio.Document(l))
	}
	return nil
}

// applyBucketACL copies the ACL and the object ownership setting from the headers into req.
func (c *call) newBucketList(req *object.CreateBucketRequest) error {
	ownership, err := acl.ParseOwnershipHeader(c.r.Header[headerOwnership])
	if err != nil {
		return err
	}
	counts := c.s.cfg.DefaultOwnership
	if ownership != "" {
		req.Documents[settingOwnership], counts = []byte(xmlio.Document(ownership)), ownership
	}
	l, err := c.aclHeaders().List(acl.Bucket, c.caller(), c.caller(), grantees{c.s})
	switch {
	case err != nil && counts == acl.Enforced:
		return plain(kind.BucketACLNotAllowed)
	case err != nil:
		return err
	}
	if c.namesList() && c.header(headerACL) != "private" {
		if err := counts.CheckBucketList(l); err != nil {
			return err
		}
		req.Documents[settingACL] = []byte(xmlio.Document(l))
	}
	return nil
}

// checkOwnership rejects disabling ACLs while the bucket ACL grants access to other accounts.
func checkOwnership(c *call, b *object.BucketInfo, w xmlio.Writable, _ *object.BucketChange) error {
	return w.(acl.Ownership).CheckBucketList(c.s.rulesOf(b).list)
}

// getBucketACL implements GetBucketAcl. If ACLs are disabled, it returns the private ACL.
func (c *call) getBucketACL() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	r := c.s.rulesOf(b)
	l := r.list
	if l == nil {
		return kind.New(kind.Damaged, "the ACL of bucket %q is corrupt; set it again", b.Name)
	}
	if !r.listsCount() {
		if l, err = c.s.readList(nil, b.Owner); err != nil {
			return err
		}
	}
	c.sendDocument([]byte(xmlio.Document(l)))
	return nil
}

// putBucketACL implements PutBucketAcl.
func (c *call) putBucketACL() error {
	text, err := c.readBody(acl.MaxBytes, claimsOptional)
	if err != nil {
		return err
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	l, err := c.givenList(text, acl.Bucket, b, c.s.user(b.Owner))
	if err != nil {
		return err
	}
	if _, err := c.s.cfg.Engine.UpdateBucket(c.ctx, c.bucket, object.BucketChange{Documents: map[string][]byte{settingACL: []byte(xmlio.Document(l))}}); err != nil {
		return err
	}
	c.sendEmpty(http.StatusOK)
	return nil
}

// parseRequestACL parses and validates the ACL in the request's headers or body.
func (c *call) givenList(text string, target acl.Target, b *object.BucketInfo, owner acl.User) (l *acl.List, err error) {
	r, h := c.s.rulesOf(b), c.aclHeaders()
	if err := h.CheckOneForm(text != ""); err != nil {
		return nil, err
	}
	if text != "" {
		if l, err = acl.Parse(text, grantees{c.s}); err == nil {
			err = l.CheckOwner(owner)
		}
	} else {
		l, err = h.List(target, owner, c.s.user(b.Owner), grantees{c.s})
	}
	if err != nil {
		return nil, err
	}
	if err := r.ownership.CheckSet(); err != nil { // AWS reports errors in the ACL itself first
		return nil, err
	}
	return l, r.block.CheckList(l)
}

// getObjectACL implements GetObjectAcl.
func (c *call) getObjectACL() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	i, err := c.stat()
	if err != nil {
		return err
	}
	if !c.s.rulesOf(b).listsCount() {
		i.Owner, i.ACL = "", nil
	}
	l := c.objectList(b, &i)
	if l == nil {
		return kind.New(kind.Damaged, "the ACL of an object in bucket %q is corrupt; set it again", b.Name)
	}
	c.echoVersion(i.VersionID)
	c.sendDocument([]byte(xmlio.Document(l)))
	return nil
}

// putObjectACL implements PutObjectAcl.
func (c *call) putObjectACL() error {
	text, err := c.readBody(acl.MaxBytes, claimsOptional)
	if err != nil {
		return err
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	i, err := c.stat()
	if err != nil {
		return err
	}
	owner := i.Owner
	owner = cmp.Or(owner, b.Owner)
	l, err := c.givenList(text, acl.Object, b, c.s.user(owner))
	if err != nil {
		return err
	}
	if err := c.update(object.UpdateRequest{ACL: []byte(xmlio.Document(l)), Announce: c.outgoing(c.key, notification.ObjectACLPut, "")}); err != nil {
		return err
	}
	c.sendEmpty(http.StatusOK)
	return nil
}
