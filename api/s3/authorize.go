package s3

import (
	"net/http"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/exchange/importer"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/trace"
	"holdfast/object"
	"holdfast/seal"
)

// errReplaced is returned when the object to be modified is no longer the one that was authorized.
var errReplaced = kind.New(kind.Conflict, "the object was replaced while the request was being authorized")

// maxReplacedAttempts is the maximum number of attempts for a request that fails with errReplaced.
const maxReplacedAttempts = 5

// restrictCondition modifies cond so that a delete succeeds only if the object has not changed
// since it was looked up for authorization.
func restrictCondition(cond *object.Condition, lookup *authz.Lookup) {
	cond.IfNoneMatch, cond.IfIdentity = "", lookup.Info.Identity
	if lookup.Err != nil {
		cond.IfNoneMatch, cond.IfIdentity = "*", id.Version{}
	}
}

// wasReplaced reports whether a delete failed because of a condition set by restrictCondition.
func wasReplaced(cond *object.Condition, err error) bool {
	return !cond.IfIdentity.IsZero() && kind.Is(err, kind.Conflict) || cond.IfNoneMatch != "" && kind.Is(err, kind.PreconditionFailed)
}

// run calls the route's handler. If the object was replaced after authorization, it authorizes the
// request again and retries.
func (c *call) run() error {
	for try := 1; ; try++ {
		err := c.route.run(c)
		if err != errReplaced || try == maxReplacedAttempts {
			return err
		}
		c.objectLookup = authz.Lookup{}
		if err := c.authorize(); err != nil {
			return err
		}
	}
}

// authorize checks that the caller has every permission that the operation requires. Anonymous
// callers are denied operations that are not implemented.
func (c *call) authorize() error {
	defer c.w.span.Enter(trace.Authorization).Leave()
	first := c.principal == nil
	c.principal = access.From(c.identity)
	if c.sourceCluster != nil {
		return c.authorizeSourceCluster()
	}
	if first { // on reauthorization the headers may already have been sent
		c.setAllowedActionsHeader()
	}
	if err := c.applyDecision(c.decideOperation()); err != nil && !c.mayPutIgnoredACL() {
		return err
	}
	return c.rejectIfImporting()
}

// applyDecision saves the parts of d that affect the response and the access log, and returns
// d.Err.
func (c *call) applyDecision(d authz.Decision) error {
	c.byACL = c.byACL || d.ByACL
	if d.Filter != nil {
		c.bucketFilter = d.Filter
	}
	if d.Missing != nil {
		c.addDeleteMarkerHeaders(d.Missing)
	}
	return d.Err
}

// authorizeKeyAction checks one action on the request's bucket or on a key in it. The request's
// version ID is ignored.
func (c *call) authorizeKeyAction(action string, scope authz.Scope, key string) error {
	r := c.authzRequest()
	r.Key, r.Version = key, ""
	return c.applyDecision(c.s.authorizer.AuthorizeAction(c.ctx, r, action, scope))
}

// authorizeResource checks one action on a resource other than the request's own.
func (c *call) authorizeResource(action string, res policy.Resource, b *authz.Bucket, grantedByACL bool) error {
	return c.applyDecision(c.s.authorizer.AuthorizeResource(c.ctx, c.authzRequest(), action, res, b, grantedByACL))
}

// authorizeMasterKey checks an action on the master key of an SSE-KMS object.
func (c *call) authorizeMasterKey(action string, sse seal.SSE) error {
	return c.s.authorizer.AuthorizeMasterKey(c.authzRequest(), action, sse).Err
}

// copiesTags reports whether the new object inherits the tags of the copy source.
func (c *call) copiesTags() bool {
	return c.route.op == "CopyObject" && c.header("X-Amz-Tagging-Directive") != "REPLACE"
}

// reauthorizeObject authorizes the request again if the opened object differs from the one that was
// authorized. A concurrent write may have replaced it.
func (c *call) reauthorizeObject(info *object.Info) error {
	return c.reauthorizeIfChanged(&c.objectLookup, info)
}

// reauthorizeSource is like reauthorizeObject, but for the source of a copy.
func (c *call) reauthorizeSource(info *object.Info) error {
	return c.reauthorizeIfChanged(&c.sourceLookup, info)
}

func (c *call) reauthorizeIfChanged(lookup *authz.Lookup, info *object.Info) error {
	previous := &lookup.Info
	if !lookup.Done || lookup.Err == nil && previous.VersionID == info.VersionID && previous.Owner == info.Owner && previous.Tags == info.Tags &&
		string(previous.ACL) == string(info.ACL) && previous.SSE.Method == info.SSE.Method && previous.SSE.KeyID == info.SSE.KeyID {
		return nil
	}
	*lookup = authz.Lookup{Done: true, Info: *info}
	return c.authorize()
}

// hideNotFound converts a not-found error into AccessDenied if the caller cannot list the bucket.
func (c *call) hideNotFound(err error) error {
	if err == nil || !authz.IsObjectMissing(err) || c.principal == nil {
		return err
	}
	bucket, key := c.bucket, c.key
	switch n := c.s.authorizer.Requirements(c.route.op); {
	case len(n) == 0 || c.level != levelObject:
		return err
	case n[0].Scope == authz.ScopeCopySource:
		src, bad := params.ParseCopySource(c.header(params.HeaderCopySource))
		if bad != nil {
			return err
		}
		bucket, key = src.Bucket, src.Key
	case n[0].Scope != authz.ScopeObject:
		return err
	}
	b, missing := c.s.cfg.Engine.HeadBucket(c.ctx, bucket)
	if missing != nil {
		return err
	}
	rules := c.s.buckets.AuthzBucket(&b)
	if c.applyDecision(c.s.authorizer.AuthorizeNotFound(c.ctx, c.authzRequest(), &rules, key)) != nil {
		c.w.errorHeaders = nil
		return authz.WithMissingAction(s3err.Standard(kind.AccessDenied), policy.ListBucket)
	}
	return err
}

// canBypassGovernance reports whether the request asks to bypass governance retention and the
// caller has permission to do so for key.
func (c *call) canBypassGovernance(key string) bool {
	return params.IsTrue(c.r.Header, headerLockBypass) && c.authorizeKeyAction(policy.BypassGovernanceRetention, authz.ScopeKey, key) == nil
}

// authorizeDeleteEntry authorizes one entry of a DeleteObjects request.
func (c *call) authorizeDeleteEntry(entry *deleteEntry) error {
	r := c.authzRequest()
	r.Key, r.Version = entry.Key, entry.VersionID
	err := c.applyDecision(c.s.authorizer.AuthorizeDeleteEntry(c.ctx, r, entry.etag, params.ComparesContent(&entry.Condition)))
	if authz.IsObjectMissing(err) { // the caller may know that the object is missing, so report a failed condition
		return s3err.Standard(kind.NoSuchKeyCondition)
	}
	return err
}

// rejectIfImporting rejects object writes while the bucket is being imported. Clients must write to
// the source store until the operator switches over to this bucket.
func (c *call) rejectIfImporting() error {
	if c.r.Method == http.MethodGet || c.r.Method == http.MethodHead || c.level != levelObject && c.route.op != "DeleteObjects" {
		return nil
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	if source, importing := b.Documents[importer.Setting]; importing {
		return importer.WriteBlockedError(string(source))
	}
	return nil
}
