package s3

import (
	"slices"
	"strings"

	"holdfast/api/s3/authz"
	"holdfast/identity/policy"
	"holdfast/object"
)

// headerAllowedActions is the header that lets a client query its own permissions. In a request, it
// lists actions such as s3:PutObject. In the response, including an error response, it lists which
// of these actions are allowed for the request's bucket and prefix. The console uses it to hide
// actions that would be denied.
const headerAllowedActions = "X-Holdfast-May"

// maxAllowedActionsLen is the maximum length of headerAllowedActions in bytes. It is enough to list
// every action.
const maxAllowedActionsLen = 400

// queryableActions maps the actions that headerAllowedActions supports to their requirements.
var queryableActions = map[string]authz.Requirement{
	"s3:CreateBucket":               {Action: policy.CreateBucket},
	"s3:DeleteBucket":               {Action: policy.DeleteBucket, Scope: authz.ScopeBucket},
	"s3:GetBucketPolicy":            {Action: policy.GetBucketPolicy, Scope: authz.ScopeBucket},
	"s3:GetEncryptionConfiguration": {Action: policy.GetEncryptionConfiguration, Scope: authz.ScopeBucket},
	"s3:GetLifecycleConfiguration":  {Action: policy.GetLifecycleConfiguration, Scope: authz.ScopeBucket},
	"s3:PutObject":                  {Action: policy.PutObject, Scope: authz.ScopeKey},
	"s3:DeleteObject":               {Action: policy.DeleteObject, Scope: authz.ScopeKey},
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
		if n, ok := queryableActions[name]; ok && !slices.Contains(allowed, name) && c.isActionAllowed(&n, b) {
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

// isActionAllowed reports whether the caller meets the requirement for a sample key under the
// request's prefix. An account-level action is allowed if the policies permit it for at least one
// bucket name.
func (c *call) isActionAllowed(requirement *authz.Requirement, b *object.BucketInfo) bool {
	if requirement.Scope != authz.ScopeAccount {
		return b != nil && c.authorizeKeyAction(requirement.Action, requirement.Scope, c.query.get("prefix")+"x") == nil
	}
	own := c.s.authorizer.NewBucketFilter(c.authzRequest(), requirement.Action)
	return c.authorizeResource(requirement.Action, policy.Resource{}, nil, false) == nil || own.AllowsAnyBucket()
}
