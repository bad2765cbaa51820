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
type narrowed struct {
	request policy.Request
	own     policy.Policies
	refused error // returned if no bucket is accessible
}

// fallBackToFilteredList turns an implicit denial of ListBuckets into a filtered listing. In all
// other cases it returns denial.
func (c *call) narrow(refused error) error {
	if c.route.op != opListBuckets || c.who.Type == policy.Anonymous || len(c.who.Policies) == 0 {
		return refused
	}
	r := c.own(policy.ListAllMyBuckets)
	r.refused = refused
	if policy.Evaluate(&r.request, &r.own).Effect == policy.ExplicitDeny {
		return refused
	}
	c.narrowed = r
	return nil
}

// newIdentityAccess prepares the evaluation of action against the caller's identity and session
// policies.
func (c *call) own(action string) *narrowed {
	r := &narrowed{own: policy.Policies{Identity: c.who.Policies, Session: c.who.Session}}
	r.request = policy.Request{Action: action, Principal: c.who.Principal, Time: c.s.cfg.Now(), Cache: new(policy.Cache)}
	r.request.Keys = c.keysBy(&r.request, &r.own, evidence{})
	return r
}

// folderAccess returns the evaluator for the Folder elements of ListBuckets, an extension that the
// console requests. It returns nil for other clients.
func (c *call) folders() *narrowed {
	switch {
	case c.header(headerMay) == "" || c.identity.Presigned || c.who.IsRoot():
		return nil
	case c.narrowed != nil:
		return c.narrowed
	}
	return c.own(policy.ListAllMyBuckets)
}

// canAccessBucket reports whether ListBuckets should include b. A nil receiver includes every
// bucket.
func (r *narrowed) covers(b *object.BucketInfo) bool {
	return r == nil || policy.Reaches(&r.request, &r.own, b.Name)
}

// listableFolders returns the prefixes that the caller can list, for the console to open. It
// returns nil if the caller can list the whole bucket.
func (r *narrowed) foldersOf(bucket string) (all []string) {
	if r == nil {
		return nil
	}
	q := r.request
	q.Action, q.Resource = policy.ListBucket, policy.Resource{Bucket: bucket, BucketOwner: q.Principal.Account}
	lists := func(prefix string) bool {
		q.Keys = map[string][]string{"s3:prefix": {prefix}}
		maps.Copy(q.Keys, r.request.Keys)
		return policy.Evaluate(&q, &r.own).Allowed()
	}
	if lists("") {
		return nil
	}
	for _, a := range policy.Accesses(&r.request, &r.own, bucket) {
		begin, _, _ := strings.Cut(a.Keys, "*")
		folder := begin[:strings.LastIndexByte(begin, '/')+1]
		if folder != "" && !slices.Contains(all, folder) && lists(folder) {
			all = append(all, folder)
		}
	}
	return all
}
