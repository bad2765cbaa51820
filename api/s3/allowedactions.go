package s3

import (
	"cmp"
	"slices"
	"strings"

	"holdfast/api/s3/authz"
	"holdfast/identity/policy"
	"holdfast/object"
)

// headerAllowedActions is the header that lets a client query its own permissions. In a request, it
// lists actions such as s3:PutObject. In the response, including an error response, it lists which
// of these actions are allowed for the request's bucket and its key or prefix. The console uses it
// to hide actions that would be denied.
const headerAllowedActions = "X-Holdfast-May"

// maxAllowedActionsLen is the maximum length of headerAllowedActions in bytes. It is enough to list
// every action.
const maxAllowedActionsLen = 1024

// queryableActions maps the actions that headerAllowedActions supports to their scopes. The scope of
// an object action is its key, so the result does not depend on the object's tags or ACL.
var queryableActions = map[string]authz.Scope{
	policy.CreateBucket: authz.ScopeAccount,

	policy.DeleteBucket:                     authz.ScopeBucket,
	policy.GetBucketPolicy:                  authz.ScopeBucket,
	policy.PutBucketPolicy:                  authz.ScopeBucket,
	policy.DeleteBucketPolicy:               authz.ScopeBucket,
	policy.GetEncryptionConfiguration:       authz.ScopeBucket,
	policy.PutEncryptionConfiguration:       authz.ScopeBucket,
	policy.GetLifecycleConfiguration:        authz.ScopeBucket,
	policy.PutLifecycleConfiguration:        authz.ScopeBucket,
	policy.PutBucketCORS:                    authz.ScopeBucket,
	policy.PutBucketVersioning:              authz.ScopeBucket,
	policy.PutBucketNotification:            authz.ScopeBucket,
	policy.PutBucketObjectLockConfiguration: authz.ScopeBucket,
	policy.PutReplicationConfiguration:      authz.ScopeBucket,

	policy.GetObject:               authz.ScopeKey,
	policy.GetObjectVersion:        authz.ScopeKey,
	policy.PutObject:               authz.ScopeKey,
	policy.DeleteObject:            authz.ScopeKey,
	policy.DeleteObjectVersion:     authz.ScopeKey,
	policy.PutObjectTagging:        authz.ScopeKey,
	policy.PutObjectVersionTagging: authz.ScopeKey,
	policy.PutObjectLegalHold:      authz.ScopeKey,
	policy.PutObjectRetention:      authz.ScopeKey,
	policy.AbortMultipartUpload:    authz.ScopeKey,
}

// setAllowedActionsHeader sets headerAllowedActions in the response if the request has it.
func (c *call) setAllowedActionsHeader() {
	requested := c.header(headerAllowedActions)
	// a presigned URL must not reveal its signer's permissions
	if requested == "" || len(requested) > maxAllowedActionsLen || c.identity.Presigned || c.identity.Anonymous {
		return
	}
	var b *object.BucketInfo
	if c.bucket != "" {
		b, _ = c.bucketInfo() // if the lookup fails, no bucket action is allowed
	}
	allowed := []string{}
	for name := range strings.SplitSeq(requested, ",") {
		if scope, ok := queryableActions[name]; ok && !slices.Contains(allowed, name) && c.isActionAllowed(name, scope, b) {
			allowed = append(allowed, name)
		}
	}
	c.w.Header().Set(headerAllowedActions, strings.Join(allowed, ","))
}

// folderFilter returns the filter that determines which prefixes ListBuckets reports in its Folder
// elements. These elements are an extension that the console requests. It returns nil for other
// clients.
func (c *call) folderFilter() *authz.BucketFilter {
	switch {
	case c.header(headerAllowedActions) == "" || c.identity.Presigned || c.principal.IsRoot():
		return nil
	case c.bucketFilter != nil:
		return c.bucketFilter
	}
	return c.s.authorizer.NewBucketFilter(c.authzRequest(), policy.ListAllMyBuckets)
}

// isActionAllowed reports whether the caller may perform an action on the request's key, or else on
// a sample key under the request's prefix. An account-level action is allowed if the policies permit
// it for at least one bucket name.
func (c *call) isActionAllowed(action string, scope authz.Scope, b *object.BucketInfo) bool {
	if scope != authz.ScopeAccount {
		r := c.authzRequest()
		r.Key, r.Version = cmp.Or(c.key, c.query.Get("prefix")+"x"), ""
		return b != nil && c.s.authorizer.AuthorizeAction(c.ctx, r, action, scope).Err == nil
	}
	own := c.s.authorizer.NewBucketFilter(c.authzRequest(), action)
	return c.authorizeResource(action, policy.Resource{}, nil, false) == nil || own.AllowsAnyBucket()
}
