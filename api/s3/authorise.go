package s3

import (
	"cmp"
	"log/slog"

	"holdfast/bucket/acl"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object"
)

// objectLookup caches the result of looking up an object for authorization.
type lookedAt struct {
	done bool
	info object.Info
	err  error // set if the object does not exist
}

// errReplaced is returned when the object to be modified is no longer the one that was authorized.
var errReplaced = kind.New(kind.Conflict, "the object was replaced while the request was being authorized")

// maxReplacedAttempts is the maximum number of attempts for a request that fails with errReplaced.
const changeTries = 5

// restrictCondition sets c so that a delete applies only to the object state that was authorized.
func (l *lookedAt) only(c *object.Condition) {
	c.IfNoneMatch, c.IfIdentity = "", l.info.Identity
	if l.err != nil {
		c.IfNoneMatch, c.IfIdentity = "*", id.Version{}
	}
}

// wasReplaced reports whether a delete failed because of a condition set by restrictCondition.
func replaced(c *object.Condition, err error) bool {
	return !c.IfIdentity.IsZero() && kind.Is(err, kind.Conflict) || c.IfNoneMatch != "" && kind.Is(err, kind.PreconditionFailed)
}

// run calls the route's handler. If the object was replaced after authorization, it authorizes the
// request again and retries.
func (c *call) run() error {
	for try := 1; ; try++ {
		err := c.route.run(c)
		if err != errReplaced || try == changeTries {
			return err
		}
		c.subject = lookedAt{}
		if err := c.authorise(); err != nil {
			return err
		}
	}
}

// authorize checks that the caller has every permission that the operation requires. Anonymous
// callers are denied operations that are not implemented.
func (c *call) authorise() error {
	first := c.who == nil
	c.who = access.From(c.identity)
	if c.cluster != nil {
		return c.admitSource()
	}
	if first { // on reauthorization the headers may already have been sent
		c.tellMay()
	}
	list := c.s.needs[c.route.op]
	if c.who.Type == policy.Anonymous {
		if sentence := signedOnly[c.route.op]; sentence != "" {
			return kind.New(kind.AccessDenied, "%s", sentence)
		}
		if len(list) == 0 {
			return plain(kind.AccessDenied)
		}
	}
	for i := range list {
		if n := &list[i]; n.isFor(c) {
			if err := c.permit(n); err != nil {
				if err = c.narrow(err); err != nil {
					return err
				}
			}
		}
	}
	return c.refuseImported()
}

// checkRequirement returns nil if the caller meets requirement n.
func (c *call) permit(n *need) error {
	switch n.of {
	case ofAccount:
		return c.permitted(n.action, policy.Resource{Bucket: c.bucket}, nil, false, evidence{})
	case ofSource:
		return c.permitSource(n)
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	if n.of == ofObject {
		return c.permitObject(n, b, c.key, c.query.get("versionId"), &c.subject)
	}
	key := *n
	key.at = &c.subject
	return c.permitKey(key, b, c.key, c.query.get("versionId"))
}

// authorizeKey authorizes an action on a bucket or on a key in it. It uses the bucket's ACL, not
// that of an object.
func (c *call) permitKey(n need, b *object.BucketInfo, key, version string) error {
	r := c.s.rulesOf(b)
	c.version = version
	action, grant := n.action, n.grant
	if version != "" && n.version != "" {
		action = n.version
		if n.of == ofWrite {
			grant = "" // WRITE permission does not allow deleting specific versions
		}
	}
	res := policy.Resource{Bucket: b.Name, BucketOwner: r.account}
	if n.of == ofWrite {
		res.Key = key
	}
	granted := c.granted(r, r.list, grant)
	if granted && n.action == policy.DeleteObject && key != "" {
		granted = c.ownsObject(b, key, n.at)
	}
	err := c.permitted(action, res, r, granted, evidence{entry: n.entry})
	if err == nil && n.own && c.who.Account.Canonical != b.Owner {
		return kind.About(plain(kind.MethodNotAllowed), "ResourceType", "BUCKETPOLICY")
	}
	return err
}

// authorizeObject authorizes an action on an existing object. If ACLs are enabled, the object and
// the bucket may belong to different accounts. A missing object is reported only to callers who can
// list the bucket.
func (c *call) permitObject(n *need, b *object.BucketInfo, key, version string, at *lookedAt) error {
	r := c.s.rulesOf(b)
	if !at.done && (r.listsCount() || c.asksForTags(r)) {
		at.done = true
		at.info, at.err = c.s.cfg.Engine.Stat(c.ctx, b.Name, key, version)
		if at.err != nil && !notThere(at.err) {
			return at.err
		}
	}
	err := c.permitInfo(n, b, r, key, version, at)
	if err != nil && at.err != nil && c.mayLearnOf(b, key) {
		c.explainMarker(&at.info)
		return at.err
	}
	return err
}

// authorizeObjectInfo authorizes an action on an object, using the metadata in lookup if there is
// any.
func (c *call) permitInfo(n *need, b *object.BucketInfo, r *rules, key, version string, at *lookedAt) error {
	c.version = version
	action := n.action
	if version != "" && n.version != "" {
		action = n.version
	}
	res := policy.Resource{Bucket: b.Name, Key: key, BucketOwner: r.account}
	var info *object.Info
	granted := false
	if at.done && at.err == nil {
		info = &at.info
		if r.listsCount() {
			// The bucket owner controls the actions that ACLs cannot grant (tags and locks),
			// regardless of who owns the object.
			if info.Owner != "" && info.Owner != b.Owner && n.grant != "" {
				res.ObjectOwner = c.s.account(info.Owner)
			}
			granted = n.grant != "" && c.granted(r, c.objectList(b, info), n.grant)
		}
	}
	return c.permitted(action, res, r, granted, evidence{info: info, entry: n.entry})
}

// authorizeCopySource authorizes reading the source of a copy. It parses the source in the same way
// as the handler, so both refer to the same object.
func (c *call) permitSource(n *need) error {
	src, err := parseCopySource(c.header(headerCopySource))
	if err != nil {
		return err
	}
	b, err := c.s.cfg.Engine.HeadBucket(c.ctx, src.Bucket)
	if err != nil {
		return err
	}
	if err := c.permitObject(n, &b, src.Key, src.VersionID, &c.sourceSeen); err != nil {
		return err
	}
	if err := c.permitSourceMaster(); err != nil || !c.copiesTags() {
		return err
	}
	tags := need{action: policy.GetObjectTagging, version: policy.GetObjectVersionTagging, of: ofSource}
	if err = c.permitObject(&tags, &b, src.Key, src.VersionID, &c.sourceSeen); err == nil {
		set := taggingNeed
		err = c.permit(&set)
	}
	if err == nil || c.seeSource().Tags == "" { // a source without tags needs no tagging permissions
		return nil
	}
	return err
}

// copiesTags reports whether the new object inherits the tags of the copy source.
func (c *call) copiesTags() bool {
	return c.route.op == "CopyObject" && c.header("X-Amz-Tagging-Directive") != "REPLACE"
}

// reauthorizeObject authorizes the request again if the opened object differs from the one that was
// authorized. A concurrent write may have replaced it.
func (c *call) confirm(i *object.Info) error { return c.confirmAs(&c.subject, i) }

// reauthorizeSource is like reauthorizeObject, but for the source of a copy.
func (c *call) confirmSource(i *object.Info) error { return c.confirmAs(&c.sourceSeen, i) }

func (c *call) confirmAs(at *lookedAt, i *object.Info) error {
	was := &at.info
	if !at.done || at.err == nil && was.Owner == i.Owner && was.Tags == i.Tags && string(was.ACL) == string(i.ACL) &&
		was.SSE.Method == i.SSE.Method && was.SSE.KeyID == i.SSE.KeyID {
		return nil
	}
	*at = lookedAt{done: true, info: *i}
	return c.authorise()
}

// hideNotFound converts a not-found error into AccessDenied if the caller cannot list the bucket.
func (c *call) conceal(err error) error {
	if err == nil || !notThere(err) || c.who == nil {
		return err
	}
	bucket, key := c.bucket, c.key
	switch n := c.s.needs[c.route.op]; {
	case len(n) == 0 || c.level != levelObject:
		return err
	case n[0].of == ofSource:
		src, bad := parseCopySource(c.header(headerCopySource))
		if bad != nil {
			return err
		}
		bucket, key = src.Bucket, src.Key
	case n[0].of != ofObject:
		return err
	}
	b, missing := c.s.cfg.Engine.HeadBucket(c.ctx, bucket)
	if missing != nil {
		return err
	}
	if !c.mayLearnOf(&b, key) {
		c.explain = nil
		return plain(kind.AccessDenied)
	}
	return err
}

// canSeeNotFound reports whether the caller gets NoSuchKey instead of AccessDenied for a missing
// key. This requires s3:ListBucket, evaluated with the key as s3:prefix.
func (c *call) mayLearnOf(b *object.BucketInfo, key string) bool {
	c.sought = key
	defer func() { c.sought = "" }()
	return c.permitKey(listNeed, b, "", "") == nil
}

// isObjectMissing reports whether err means that an object or version does not exist or is a delete
// marker.
func notThere(err error) bool {
	return kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion) || kind.Is(err, kind.MethodNotAllowed)
}

// aclAllows reports whether ACL l grants permission p to the caller's account.
func (c *call) granted(r *rules, l *acl.List, p acl.Permission) bool {
	return p != "" && r.listsCount() && l.Allows(c.who.CanonicalID, p, r.block.IgnorePublicACLs)
}

// ownsObject reports whether the object belongs to the caller's account or does not exist. As on
// AWS, WRITE permission in the bucket ACL allows deleting only such objects. It is always true for
// the bucket owner. If lookup is not nil, it receives the object.
func (c *call) ownsObject(b *object.BucketInfo, key string, at *lookedAt) bool {
	caller := c.who.CanonicalID
	caller = cmp.Or(caller, acl.AnonymousID)
	if caller == b.Owner {
		return true
	}
	i, err := c.s.cfg.Engine.Stat(c.ctx, b.Name, key, "")
	if err != nil && !notThere(err) {
		return false
	}
	if at != nil {
		*at = lookedAt{done: true, info: i, err: err}
	}
	return err != nil || i.Owner == caller
}

// objectACL returns the ACL of an object. If the ACL is corrupt, it returns nil, which grants
// nothing.
func (c *call) objectList(b *object.BucketInfo, i *object.Info) *acl.List {
	owner := i.Owner
	owner = cmp.Or(owner, b.Owner)
	l, err := c.s.readList(i.ACL, owner)
	if err != nil {
		c.s.cfg.Logger.LogAttrs(c.ctx, slog.LevelError, "object ACL is corrupt and grants no access; set it again",
			slog.String("bucket", c.bucket), slog.String("error", err.Error()))
		return nil
	}
	return l
}

// evaluatePolicies returns AccessDenied unless the policies or an ACL grant allow action on res. r
// is nil if the action does not involve an existing bucket.
func (c *call) permitted(action string, res policy.Resource, r *rules, granted bool, by evidence) error {
	p := policy.Policies{Identity: c.who.Policies, Session: c.who.Session, ACL: granted}
	if r != nil {
		p.Bucket, p.RestrictPublicBuckets, p.RootGaveUp = r.policy, r.block.RestrictPublicBuckets, r.bindsRoot
	}
	req := policy.Request{Action: action, Resource: res, Principal: c.who.Principal, Time: c.came(), Cache: c.conditions}
	req.Keys = c.keysBy(&req, &p, by)
	d := policy.Evaluate(&req, &p)
	if d.Allowed() {
		c.byACL = c.byACL || d.By == policy.ByACL
		return nil
	}
	c.s.cfg.Logger.LogAttrs(c.ctx, slog.LevelDebug, "denied", slog.String("action", action), slog.String("resource", res.String()),
		slog.String("principal", c.who.ARN), slog.String("effect", d.Effect.String()), slog.String("by", d.By), slog.String("sid", d.Sid))
	if c.who.Type == policy.Anonymous || c.who.Account.ID != res.BucketOwner {
		return plain(kind.AccessDenied)
	}
	return kind.New(kind.AccessDenied, "User: %s is not authorized to perform: %s on resource: %q %s", c.who.ARN, action, res.String(), d.Reason(action))
}

// isAnonymousWithoutPolicy reports whether the caller is anonymous and the bucket has no policy. In
// that case only the bucket ACL can allow a delete, so DeleteObjects can be denied without reading
// its body.
func (c *call) outsideNobodyAllows() bool {
	if c.who.Type != policy.Anonymous {
		return false
	}
	b, err := c.bucketInfo()
	return err != nil || c.s.rulesOf(b).policy == nil
}

// canBypassGovernance reports whether the request asks to bypass governance retention and the
// caller has permission to do so for key.
func (c *call) mayBypass(key string) bool {
	if !c.says(headerLockBypass) {
		return false
	}
	b, err := c.bucketInfo()
	return err == nil && c.permitKey(bypassNeed, b, key, "") == nil
}

// authorizeDeleteEntry authorizes one entry of a DeleteObjects request.
func (c *call) mayDelete(d *doomed) error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	n := deleteNeed
	n.entry, n.at = d, &c.subject
	if err := c.permitKey(n, b, d.Key, d.VersionID); err != nil || !comparesContent(&d.Condition) {
		return err
	}
	n = readNeed
	n.entry = d
	err = c.permitObject(&n, b, d.Key, d.VersionID, &c.subject)
	if notThere(err) { // callers who may list the bucket learn that the object is missing, so the condition fails
		return plain(kind.NoSuchKeyCondition)
	}
	return err
}
