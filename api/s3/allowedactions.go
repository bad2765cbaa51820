package s3

import (
	"slices"
	"strings"

	"holdfast/identity/policy"
	"holdfast/object"
)

// headerAllowedActions lets a client query its permissions. The request header lists actions, such
// as s3:PutObject. The response header, which is also sent with errors, lists those allowed for the
// request's bucket and prefix. The console uses it to hide actions that would be denied.
const headerAllowedActions = "X-Holdfast-May"

// maxAllowedActionsLen is the maximum length of headerAllowedActions in bytes. It is enough to list
// every action.
const maxAllowedActionsLen = 400

// queryableActions maps the actions that headerAllowedActions supports to their requirements.
var queryableActions = map[string]requirement{
	"s3:CreateBucket":               {action: policy.CreateBucket},
	"s3:DeleteBucket":               {action: policy.DeleteBucket, scope: scopeBucket},
	"s3:GetBucketPolicy":            {action: policy.GetBucketPolicy, scope: scopeBucket},
	"s3:GetEncryptionConfiguration": {action: policy.GetEncryptionConfiguration, scope: scopeBucket},
	"s3:GetLifecycleConfiguration":  {action: policy.GetLifecycleConfiguration, scope: scopeBucket},
	"s3:PutObject":                  {action: policy.PutObject, scope: scopeKey},
	"s3:DeleteObject":               {action: policy.DeleteObject, scope: scopeKey},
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

// isActionAllowed evaluates n for a sample key under the request's prefix. An account-level action
// is allowed if the policies permit it for any bucket name.
func (c *call) isActionAllowed(n *requirement, b *object.BucketInfo) bool {
	if n.scope != scopeAccount {
		return b != nil && c.authorizeKey(*n, b, c.query.get("prefix")+"x", "") == nil
	}
	own := c.newIdentityAccess(n.action)
	return c.evaluatePolicies(n.action, policy.Resource{}, nil, false, conditionInput{}) == nil || policy.IsAllowedOnAnyBucket(&own.request, &own.policies)
}
