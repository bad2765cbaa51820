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

// lookedAt is an object that was looked at to decide about it.
type lookedAt struct {
	done bool
	info object.Info
	err  error // that it is not there
}

// errReplaced refuses a change to an object that took the place of the one that was decided about.
var errReplaced = kind.New(kind.Conflict, "the object was replaced while the request was decided")

// changeTries is how often a request is decided that meets errReplaced.
const changeTries = 5

// only has a deletion that was decided by an object take nothing else.
func (l *lookedAt) only(c *object.Condition) {
	c.IfNoneMatch, c.IfIdentity = "", l.info.Identity
	if l.err != nil {
		c.IfNoneMatch, c.IfIdentity = "*", id.Version{}
	}
}

// replaced reports whether a deletion failed by that.
func replaced(c *object.Condition, err error) bool {
	return !c.IfIdentity.IsZero() && kind.Is(err, kind.Conflict) || c.IfNoneMatch != "" && kind.Is(err, kind.PreconditionFailed)
}

// run runs the operation. If the object was replaced since it was decided about, that is done again.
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

// authorise decides whether who makes the request may do all that its operation needs. What is not built is
// refused to the anonymous.
func (c *call) authorise() error {
	first := c.who == nil
	c.who = access.From(c.identity)
	if c.cluster != nil {
		return c.admitSource()
	}
	if first { // the answer may have begun when it is decided again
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

// permit answers nil if the caller may do what n needs.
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

// permitKey decides what the bucket decides alone: about itself, or about a key in it.
func (c *call) permitKey(n need, b *object.BucketInfo, key, version string) error {
	r := c.s.rulesOf(b)
	c.version = version
	action, grant := n.action, n.grant
	if version != "" && n.version != "" {
		action = n.version
		if n.of == ofWrite {
			grant = "" // to write does not mean to remove what was kept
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

// permitObject decides about an object that is there. Where lists count, it may belong to another account
// than the bucket. One that is not there is an error that only who may list the bucket is told.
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

// permitInfo decides about an object as far as it is known.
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
			// What no list can grant, tags and locks, is the bucket owner's to allow, whoever wrote the object.
			if info.Owner != "" && info.Owner != b.Owner && n.grant != "" {
				res.ObjectOwner = c.s.account(info.Owner)
			}
			granted = n.grant != "" && c.granted(r, c.objectList(b, info), n.grant)
		}
	}
	return c.permitted(action, res, r, granted, evidence{info: info, entry: n.entry})
}

// permitSource decides about the source of a copy, by the same name that the engine will be given.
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
	if err == nil || c.seeSource().Tags == "" { // without tags there is nothing to be copied that was not allowed
		return nil
	}
	return err
}

// copiesTags reports whether the new object gets the tags of a copy's source.
func (c *call) copiesTags() bool {
	return c.route.op == "CopyObject" && c.header("X-Amz-Tagging-Directive") != "REPLACE"
}

// confirm decides anew about an object that has been opened, if it is not the one that was decided
// about: somebody may have put another in its place.
func (c *call) confirm(i *object.Info) error { return c.confirmAs(&c.subject, i) }

// confirmSource is confirm for what a copy reads.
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

// conceal turns the error that something is not there into one that says nothing, for those who may not
// list the bucket.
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

// mayLearnOf reports whether the caller may be told that a key is not there: who may list the bucket, or as much
// of it as begins with the key.
func (c *call) mayLearnOf(b *object.BucketInfo, key string) bool {
	c.sought = key
	defer func() { c.sought = "" }()
	return c.permitKey(listNeed, b, "", "") == nil
}

// notThere reports whether an error says that an object or version does not exist, or is a marker.
func notThere(err error) bool {
	return kind.Is(err, kind.NoSuchKey) || kind.Is(err, kind.NoSuchVersion) || kind.Is(err, kind.MethodNotAllowed)
}

// granted reports whether a list allows something to the caller's account.
func (c *call) granted(r *rules, l *acl.List, p acl.Permission) bool {
	return p != "" && r.listsCount() && l.Allows(c.who.CanonicalID, p, r.block.IgnorePublicACLs)
}

// ownsObject reports whether the caller's account owns an object, or nobody does because it is not there. Whom a bucket's list
// lets write may delete nothing else, as on AWS. at takes what was found; it may be nil.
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

// objectList is the list of an object; nil, which grants nothing, if it cannot be read.
func (c *call) objectList(b *object.BucketInfo, i *object.Info) *acl.List {
	owner := i.Owner
	owner = cmp.Or(owner, b.Owner)
	l, err := c.s.readList(i.ACL, owner)
	if err != nil {
		c.s.cfg.Logger.LogAttrs(c.ctx, slog.LevelError, "the access control list of an object cannot be read, and grants nothing: put it anew",
			slog.String("bucket", c.bucket), slog.String("error", err.Error()))
		return nil
	}
	return l
}

// permitted asks the policies. r is nil for what is about no bucket that is there.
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

// outsideNobodyAllows reports whether no key of the bucket can be deleted by the caller, so that a list of
// keys need not be read: somebody of no account, where neither policy nor list allows anything.
func (c *call) outsideNobodyAllows() bool {
	if c.who.Type != policy.Anonymous {
		return false
	}
	b, err := c.bucketInfo()
	return err != nil || c.s.rulesOf(b).policy == nil
}

// mayBypass reports whether the request asks to go past governance and the caller may, for a key.
func (c *call) mayBypass(key string) bool {
	if !c.says(headerLockBypass) {
		return false
	}
	b, err := c.bucketInfo()
	return err == nil && c.permitKey(bypassNeed, b, key, "") == nil
}

// mayDelete is authorise for one entry of a DeleteObjects.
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
