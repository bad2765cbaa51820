package authz

import (
	"maps"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// BucketFilter selects the buckets that the caller's identity and session policies give access to.
// A caller without s3:ListAllMyBuckets sees only these buckets instead of being denied. MinIO
// behaves the same way, and its clients rely on listing buckets first.
type BucketFilter struct {
	request  policy.Request
	policies policy.Policies
	Denial   error // returned if no bucket is accessible
}

// fallBackToFilteredList turns an implicit denial of ListBuckets into a filtered listing. In all
// other cases it returns the given error unchanged.
func (e *evaluation) fallBackToFilteredList(denial error) error {
	if e.Operation != "ListBuckets" || e.Principal.Type == policy.Anonymous || len(e.Principal.Policies) == 0 {
		return denial
	}
	r := e.NewBucketFilter(e.Request, policy.ListAllMyBuckets)
	r.Denial = denial
	if policy.Evaluate(&r.request, &r.policies).Effect == policy.ExplicitDeny {
		return denial
	}
	e.decision.Filter = r
	return nil
}

// NewBucketFilter returns a BucketFilter that evaluates the given action against the caller's
// identity and session policies.
func (a *Authorizer) NewBucketFilter(req Request, action string) *BucketFilter {
	r := &BucketFilter{policies: policy.Policies{Identity: req.Principal.Policies, Session: req.Principal.Session}}
	r.request = policy.Request{Action: action, Principal: req.Principal.Principal, Time: a.now(), Cache: new(policy.Cache)}
	r.request.Keys = collectConditionKeys(req.Resolver, action, &r.policies, ConditionInput{})
	return r
}

// Includes reports whether ListBuckets should include a bucket. A nil receiver includes every
// bucket.
func (f *BucketFilter) Includes(bucket string) bool {
	return f == nil || policy.IsBucketVisible(&f.request, &f.policies, bucket)
}

// ListableFolders returns the prefixes in a bucket that the caller can list, so that the console
// can offer them as folders. It returns nil if the caller can list the whole bucket.
func (f *BucketFilter) ListableFolders(bucket string) (folders []string) {
	if f == nil {
		return nil
	}
	q := f.request
	q.Action, q.Resource = policy.ListBucket, policy.Resource{Bucket: bucket, BucketOwner: q.Principal.Account}
	canList := func(prefix string) bool {
		q.Keys = map[string][]string{"s3:prefix": {prefix}}
		maps.Copy(q.Keys, f.request.Keys)
		return policy.Evaluate(&q, &f.policies).Allowed()
	}
	if canList("") {
		return nil
	}
	for _, a := range policy.ListAccess(&f.request, &f.policies, bucket) {
		begin, _, _ := strings.Cut(a.Keys, "*")
		folder := begin[:strings.LastIndexByte(begin, '/')+1]
		if folder != "" && !slices.Contains(folders, folder) && canList(folder) {
			folders = append(folders, folder)
		}
	}
	return folders
}

// AllowsAnyBucket reports whether the policies allow the action for at least one bucket name.
func (f *BucketFilter) AllowsAnyBucket() bool {
	return policy.IsAllowedOnAnyBucket(&f.request, &f.policies)
}
