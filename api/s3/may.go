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
const headerMay = "X-Holdfast-May"

// maxAllowedActionsLen is the maximum length of headerAllowedActions in bytes. It is enough to list
// every action.
const maxMay = 400

// queryableActions maps the actions that headerAllowedActions supports to their requirements.
var askable = map[string]need{
	"s3:CreateBucket":               {action: policy.CreateBucket},
	"s3:DeleteBucket":               {action: policy.DeleteBucket, of: ofBucket},
	"s3:GetBucketPolicy":            {action: policy.GetBucketPolicy, of: ofBucket},
	"s3:GetEncryptionConfiguration": {action: policy.GetEncryptionConfiguration, of: ofBucket},
	"s3:GetLifecycleConfiguration":  {action: policy.GetLifecycleConfiguration, of: ofBucket},
	"s3:PutObject":                  {action: policy.PutObject, of: ofWrite},
	"s3:DeleteObject":               {action: policy.DeleteObject, of: ofWrite},
}

// setAllowedActionsHeader sets headerAllowedActions in the response if the request has it.
func (c *call) tellMay() {
	asked := c.header(headerMay)
	// a presigned URL must not reveal its signer's permissions
	if asked == "" || len(asked) > maxMay || c.identity.Presigned || c.identity.Anonymous {
		return
	}
	var b *object.BucketInfo
	if c.bucket != "" {
		b, _ = c.bucketInfo() // if the lookup fails, no bucket action is allowed
	}
	may := []string{}
	for name := range strings.SplitSeq(asked, ",") {
		if n, ok := askable[name]; ok && !slices.Contains(may, name) && c.mayDo(&n, b) {
			may = append(may, name)
		}
	}
	c.w.Header().Set(headerMay, strings.Join(may, ","))
}

// isActionAllowed evaluates n for a sample key under the request's prefix. An account-level action
// is allowed if the policies permit it for any bucket name.
func (c *call) mayDo(n *need, b *object.BucketInfo) bool {
	if n.of != ofAccount {
		return b != nil && c.permitKey(*n, b, c.query.get("prefix")+"x", "") == nil
	}
	own := c.own(n.action)
	return c.permitted(n.action, policy.Resource{}, nil, false, evidence{}) == nil || policy.Somewhere(&own.request, &own.own)
}
