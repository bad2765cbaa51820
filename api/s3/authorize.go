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
type objectLookup struct {
	done bool
	info object.Info
	err  error // set if the object does not exist
}

// errReplaced is returned when the object to be modified is no longer the one that was authorized.
var errReplaced = kind.New(kind.Conflict, "the object was replaced while the request was being authorized")

// maxReplacedAttempts is the maximum number of attempts for a request that fails with errReplaced.
const maxReplacedAttempts = 5

// restrictCondition sets c so that a delete applies only to the object state that was authorized.
func (l *objectLookup) restrictCondition(c *object.Condition) {
	c.IfNoneMatch, c.IfIdentity = "", l.info.Identity
	if l.err != nil {
		c.IfNoneMatch, c.IfIdentity = "*", id.Version{}
	}
}

// wasReplaced reports whether a delete failed because of a condition set by restrictCondition.
func wasReplaced(c *object.Condition, err error) bool {
	return !c.IfIdentity.IsZero() && kind.Is(err, kind.Conflict) || c.IfNoneMatch != "" && kind.Is(err, kind.PreconditionFailed)
}

// run calls the route's handler. If the object was replaced after authorization, it authorizes the
// request again and retries.
func (c *call) run() error {
	for try := 1; ; try++ {
		err := c.route.run(c)
		if err != errReplaced || try == maxReplacedAttempts {
			return err
		}
		c.objectLookup = objectLookup{}
		if err := c.authorize(); err != nil {
			return err
		}
	}
}

// authorize checks that the caller has every permission that the operation requires. Anonymous
// callers are denied operations that are not implemented.
func (c *call) authorize() error {
	first := c.principal == nil
	c.principal = access.From(c.identity)
	if c.sourceCluster != nil {
		return c.authorizeSourceCluster()
	}
	if first { // on reauthorization the headers may already have been sent
		c.setAllowedActionsHeader()
	}
	list := c.s.requirements[c.route.op]
	if c.principal.Type == policy.Anonymous {
		if sentence := anonymousDenials[c.route.op]; sentence != "" {
			return kind.New(kind.AccessDenied, "%s", sentence)
		}
		if len(list) == 0 {
			return standardError(kind.AccessDenied)
		}
	}
	for i := range list {
		if n := &list[i]; n.appliesTo(c) {
			if err := c.checkRequirement(n); err != nil {
				if err = c.fallBackToFilteredList(err); err != nil {
					return err
				}
			}
		}
	}
	return c.rejectIfImporting()
}

// checkRequirement returns nil if the caller meets requirement n.
func (c *call) checkRequirement(n *requirement) error {
	switch n.scope {
	case scopeAccount:
		return c.evaluatePolicies(n.action, policy.Resource{Bucket: c.bucket}, nil, false, conditionInput{})
	case scopeCopySource:
		return c.authorizeCopySource(n)
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	if n.scope == scopeObject {
		return c.authorizeObject(n, b, c.key, c.query.get("versionId"), &c.objectLookup)
	}
	key := *n
	key.lookup = &c.objectLookup
	return c.authorizeKey(key, b, c.key, c.query.get("versionId"))
}

// authorizeKey authorizes an action on a bucket or on a key in it. It uses the bucket's ACL, not
// that of an object.
func (c *call) authorizeKey(n requirement, b *object.BucketInfo, key, version string) error {
	r := c.s.rulesFor(b)
	c.version = version
	action, grant := n.action, n.grant
	if version != "" && n.versionAction != "" {
		action = n.versionAction
		if n.scope == scopeKey {
			grant = "" // WRITE permission does not allow deleting specific versions
		}
	}
	res := policy.Resource{Bucket: b.Name, BucketOwner: r.account}
	if n.scope == scopeKey {
		res.Key = key
	}
	granted := c.aclAllows(r, r.acl, grant)
	if granted && n.action == policy.DeleteObject && key != "" {
		granted = c.ownsObject(b, key, n.lookup)
	}
	err := c.evaluatePolicies(action, res, r, granted, conditionInput{entry: n.entry})
	if err == nil && n.ownerOnly && c.principal.Account.Canonical != b.Owner {
		return kind.WithDetails(standardError(kind.MethodNotAllowed), "ResourceType", "BUCKETPOLICY")
	}
	return err
}

// authorizeObject authorizes an action on an existing object. If ACLs are enabled, the object and
// the bucket may belong to different accounts. A missing object is reported only to callers who can
// list the bucket.
func (c *call) authorizeObject(n *requirement, b *object.BucketInfo, key, version string, lookup *objectLookup) error {
	r := c.s.rulesFor(b)
	if !lookup.done && (r.aclsEnabled() || c.policiesUseObjectTags(r)) {
		lookup.done = true
		lookup.info, lookup.err = c.s.cfg.Engine.Stat(c.ctx, b.Name, key, version)
		if lookup.err != nil && !isObjectMissing(lookup.err) {
			return lookup.err
		}
	}
	err := c.authorizeObjectInfo(n, b, r, key, version, lookup)
	if err != nil && lookup.err != nil && c.canSeeNotFound(b, key) {
		c.addDeleteMarkerHeaders(&lookup.info)
		return lookup.err
	}
	return err
}

// authorizeObjectInfo authorizes an action on an object, using the metadata in lookup if there is
// any.
func (c *call) authorizeObjectInfo(n *requirement, b *object.BucketInfo, r *bucketRules, key, version string, lookup *objectLookup) error {
	c.version = version
	action := n.action
	if version != "" && n.versionAction != "" {
		action = n.versionAction
	}
	res := policy.Resource{Bucket: b.Name, Key: key, BucketOwner: r.account}
	var info *object.Info
	granted := false
	if lookup.done && lookup.err == nil {
		info = &lookup.info
		if r.aclsEnabled() {
			// The bucket owner controls the actions that ACLs cannot grant (tags and locks),
			// regardless of who owns the object.
			if info.Owner != "" && info.Owner != b.Owner && n.grant != "" {
				res.ObjectOwner = c.s.accountID(info.Owner)
			}
			granted = n.grant != "" && c.aclAllows(r, c.objectACL(b, info), n.grant)
		}
	}
	return c.evaluatePolicies(action, res, r, granted, conditionInput{info: info, entry: n.entry})
}

// authorizeCopySource authorizes reading the source of a copy. It parses the source in the same way
// as the handler, so both refer to the same object.
func (c *call) authorizeCopySource(n *requirement) error {
	src, err := parseCopySource(c.header(headerCopySource))
	if err != nil {
		return err
	}
	b, err := c.s.cfg.Engine.HeadBucket(c.ctx, src.Bucket)
	if err != nil {
		return err
	}
	if err := c.authorizeObject(n, &b, src.Key, src.VersionID, &c.sourceLookup); err != nil {
		return err
	}
	if err := c.authorizeSourceMasterKey(); err != nil || !c.copiesTags() {
		return err
	}
	tags := requirement{action: policy.GetObjectTagging, versionAction: policy.GetObjectVersionTagging, scope: scopeCopySource}
	if err = c.authorizeObject(&tags, &b, src.Key, src.VersionID, &c.sourceLookup); err == nil {
		set := requireTagging
		err = c.checkRequirement(&set)
	}
	if err == nil || c.statCopySource().Tags == "" { // a source without tags needs no tagging permissions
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
func (c *call) reauthorizeObject(i *object.Info) error {
	return c.reauthorizeIfChanged(&c.objectLookup, i)
}

// reauthorizeSource is like reauthorizeObject, but for the source of a copy.
func (c *call) reauthorizeSource(i *object.Info) error {
	return c.reauthorizeIfChanged(&c.sourceLookup, i)
}

func (c *call) reauthorizeIfChanged(lookup *objectLookup, i *object.Info) error {
	previous := &lookup.info
	if !lookup.done || lookup.err == nil && previous.Owner == i.Owner && previous.Tags == i.Tags && string(previous.ACL) == string(i.ACL) &&
		previous.SSE.Method == i.SSE.Method && previous.SSE.KeyID == i.SSE.KeyID {
		return nil
	}
	*lookup = objectLookup{done: true, info: *i}
	return c.authorize()
}

// hideNotFound converts a not-found error into AccessDenied if the caller cannot list the bucket.
func (c *call) hideNotFound(err error) error {
	if err == nil || !isObjectMissing(err) || c.principal == nil {
		return err
	}
	bucket, key := c.bucket, c.key
	switch n := c.s.requirements[c.route.op]; {
	case len(n) == 0 || c.level != levelObject:
		return err
	case n[0].scope == scopeCopySource:
		src, bad := parseCopySource(c.header(headerCopySource))
		if bad != nil {
			return err
		}
		bucket, key = src.Bucket, src.Key
	case n[0].scope != scopeObject:
		return err
	}
	b, missing := c.s.cfg.Engine.HeadBucket(c.ctx, bucket)
	if missing != nil {
		return err
	}
	if !c.canSeeNotFound(&b, key) {
		c.errorHeaders = nil
		return standardError(kind.AccessDenied)
	}
	return err
}

// canSeeNotFound reports whether the caller gets NoSuchKey instead of AccessDenied for a missing
// key. This requires s3:ListBucket, evaluated with the key as s3:prefix.
func (c *call) canSeeNotFound(b *object.BucketInfo, key string) bool {
	c.missingKey = key
	defer func() { c.missingKey = "" }()
	return c.authorizeKey(requireList, b, "", "") == nil
}

// isObjectMissing reports whether err means that an object or version does not exist or is a delete
// marker.
func isObjectMissing(err error) bool {
	return kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion) || kind.Is(err, kind.MethodNotAllowed)
}

// aclAllows reports whether ACL l grants permission p to the caller's account.
func (c *call) aclAllows(r *bucketRules, l *acl.List, p acl.Permission) bool {
	return p != "" && r.aclsEnabled() && l.Allows(c.principal.CanonicalID, p, r.block.IgnorePublicACLs)
}

// ownsObject reports whether the object belongs to the caller's account or does not exist. As on
// AWS, WRITE permission in the bucket ACL allows deleting only such objects. It is always true for
// the bucket owner. If lookup is not nil, it receives the object.
func (c *call) ownsObject(b *object.BucketInfo, key string, lookup *objectLookup) bool {
	caller := c.principal.CanonicalID
	caller = cmp.Or(caller, acl.AnonymousID)
	if caller == b.Owner {
		return true
	}
	i, err := c.s.cfg.Engine.Stat(c.ctx, b.Name, key, "")
	if err != nil && !isObjectMissing(err) {
		return false
	}
	if lookup != nil {
		*lookup = objectLookup{done: true, info: i, err: err}
	}
	return err != nil || i.Owner == caller
}

// objectACL returns the ACL of an object. If the ACL is corrupt, it returns nil, which grants
// nothing.
func (c *call) objectACL(b *object.BucketInfo, i *object.Info) *acl.List {
	owner := i.Owner
	owner = cmp.Or(owner, b.Owner)
	l, err := c.s.parseStoredACL(i.ACL, owner)
	if err != nil {
		c.s.cfg.Logger.LogAttrs(c.ctx, slog.LevelError, "object ACL is corrupt and grants no access; set it again",
			slog.String("bucket", c.bucket), slog.String("error", err.Error()))
		return nil
	}
	return l
}

// evaluatePolicies returns AccessDenied unless the policies or an ACL grant allow action on res. r
// is nil if the action does not involve an existing bucket.
func (c *call) evaluatePolicies(action string, res policy.Resource, r *bucketRules, granted bool, input conditionInput) error {
	p := policy.Policies{Identity: c.principal.Policies, Session: c.principal.Session, ACL: granted}
	if r != nil {
		p.Bucket, p.RestrictPublicBuckets, p.RootAccessRemoved = r.policy, r.block.RestrictPublicBuckets, r.bindsRoot
	}
	req := policy.Request{Action: action, Resource: res, Principal: c.principal.Principal, Time: c.requestTime(), Cache: c.conditions}
	req.Keys = c.collectConditionKeys(&req, &p, input)
	d := policy.Evaluate(&req, &p)
	if d.Allowed() {
		c.byACL = c.byACL || d.By == policy.ByACL
		return nil
	}
	c.s.cfg.Logger.LogAttrs(c.ctx, slog.LevelDebug, "denied", slog.String("action", action), slog.String("resource", res.String()),
		slog.String("principal", c.principal.ARN), slog.String("effect", d.Effect.String()), slog.String("by", d.By), slog.String("sid", d.Sid))
	if c.principal.Type == policy.Anonymous || c.principal.Account.ID != res.BucketOwner {
		return standardError(kind.AccessDenied)
	}
	return kind.New(kind.AccessDenied, "User: %s is not authorized to perform: %s on resource: %q %s", c.principal.ARN, action, res.String(), d.Reason(action))
}

// isAnonymousWithoutPolicy reports whether the caller is anonymous and the bucket has no policy. In
// that case only the bucket ACL can allow a delete, so DeleteObjects can be denied without reading
// its body.
func (c *call) isAnonymousWithoutPolicy() bool {
	if c.principal.Type != policy.Anonymous {
		return false
	}
	b, err := c.bucketInfo()
	return err != nil || c.s.rulesFor(b).policy == nil
}

// canBypassGovernance reports whether the request asks to bypass governance retention and the
// caller has permission to do so for key.
func (c *call) canBypassGovernance(key string) bool {
	if !c.isHeaderTrue(headerLockBypass) {
		return false
	}
	b, err := c.bucketInfo()
	return err == nil && c.authorizeKey(requireBypass, b, key, "") == nil
}

// authorizeDeleteEntry authorizes one entry of a DeleteObjects request.
func (c *call) authorizeDeleteEntry(d *deleteEntry) error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	n := requireDelete
	n.entry, n.lookup = d, &c.objectLookup
	if err := c.authorizeKey(n, b, d.Key, d.VersionID); err != nil || !comparesContent(&d.Condition) {
		return err
	}
	n = requireRead
	n.entry = d
	err = c.authorizeObject(&n, b, d.Key, d.VersionID, &c.objectLookup)
	if isObjectMissing(err) { // callers who may list the bucket learn that the object is missing, so the condition fails
		return standardError(kind.NoSuchKeyCondition)
	}
	return err
}
