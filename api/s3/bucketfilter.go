package s3

import (
	"maps"
	"slices"
	"strings"

	"holdfast/identity/policy"
	"holdfast/object"
)

// identityAccess evaluates the caller's identity and session policies. A caller without
// s3:ListAllMyBuckets sees the buckets that these policies give access to. This matches MinIO,
// whose clients start by listing buckets.
type identityAccess struct {
	request  policy.Request
	policies policy.Policies
	denial   error // returned if no bucket is accessible
}

// fallBackToFilteredList turns an implicit denial of ListBuckets into a filtered listing. In all
// other cases it returns denial.
func (c *call) fallBackToFilteredList(denial error) error {
	if c.route.op != opListBuckets || c.principal.Type == policy.Anonymous || len(c.principal.Policies) == 0 {
		return denial
	}
	r := c.newIdentityAccess(policy.ListAllMyBuckets)
	r.denial = denial
	if policy.Evaluate(&r.request, &r.policies).Effect == policy.ExplicitDeny {
		return denial
	}
	c.bucketFilter = r
	return nil
}

// newIdentityAccess prepares the evaluation of action against the caller's identity and session
// policies.
func (c *call) newIdentityAccess(action string) *identityAccess {
	r := &identityAccess{policies: policy.Policies{Identity: c.principal.Policies, Session: c.principal.Session}}
	r.request = policy.Request{Action: action, Principal: c.principal.Principal, Time: c.s.cfg.Now(), Cache: new(policy.Cache)}
	r.request.Keys = c.collectConditionKeys(&r.request, &r.policies, conditionInput{})
	return r
}

// folderAccess returns the evaluator for the Folder elements of ListBuckets, an extension that the
// console requests. It returns nil for other clients.
func (c *call) folderAccess() *identityAccess {
	switch {
	case c.header(headerAllowedActions) == "" || c.identity.Presigned || c.principal.IsRoot():
		return nil
	case c.bucketFilter != nil:
		return c.bucketFilter
	}
	return c.newIdentityAccess(policy.ListAllMyBuckets)
}

// canAccessBucket reports whether ListBuckets should include b. A nil receiver includes every
// bucket.
func (r *identityAccess) canAccessBucket(b *object.BucketInfo) bool {
	return r == nil || policy.IsBucketVisible(&r.request, &r.policies, b.Name)
}

// listableFolders returns the prefixes that the caller can list, for the console to open. It
// returns nil if the caller can list the whole bucket.
func (r *identityAccess) listableFolders(bucket string) (all []string) {
	if r == nil {
		return nil
	}
	q := r.request
	q.Action, q.Resource = policy.ListBucket, policy.Resource{Bucket: bucket, BucketOwner: q.Principal.Account}
	lists := func(prefix string) bool {
		q.Keys = map[string][]string{"s3:prefix": {prefix}}
		maps.Copy(q.Keys, r.request.Keys)
		return policy.Evaluate(&q, &r.policies).Allowed()
	}
	if lists("") {
		return nil
	}
	for _, a := range policy.ListAccess(&r.request, &r.policies, bucket) {
		begin, _, _ := strings.Cut(a.Keys, "*")
		folder := begin[:strings.LastIndexByte(begin, '/')+1]
		if folder != "" && !slices.Contains(all, folder) && lists(folder) {
			all = append(all, folder)
		}
	}
	return all
}
