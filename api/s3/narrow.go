package s3

import (
	"maps"
	"slices"
	"strings"

	"holdfast/identity/policy"
	"holdfast/object"
)

// narrowed is what a caller's own policies allow. Who may not list all buckets sees those that it covers, as at MinIO: its clients begin
// with the list of buckets.
type narrowed struct {
	request policy.Request
	own     policy.Policies
	refused error // the answer if there is no such bucket
}

// narrow lets ListBuckets go on with some buckets, unless a policy denies it.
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

// own is what the caller's own policies say about an action.
func (c *call) own(action string) *narrowed {
	r := &narrowed{own: policy.Policies{Identity: c.who.Policies, Session: c.who.Session}}
	r.request = policy.Request{Action: action, Principal: c.who.Principal, Time: c.s.cfg.Now(), Cache: new(policy.Cache)}
	r.request.Keys = c.keysBy(&r.request, &r.own, evidence{})
	return r
}

// folders finds folders for who asks for them, which the console does. It is nil for all others: AWS tells none.
func (c *call) folders() *narrowed {
	switch {
	case c.header(headerMay) == "" || c.identity.Presigned || c.who.IsRoot():
		return nil
	case c.narrowed != nil:
		return c.narrowed
	}
	return c.own(policy.ListAllMyBuckets)
}

// covers reports whether ListBuckets shows a bucket of the caller's account.
func (r *narrowed) covers(b *object.BucketInfo) bool {
	return r == nil || policy.Reaches(&r.request, &r.own, b.Name)
}

// foldersOf are those of a bucket that the caller may list, if it may not list the whole bucket: the console opens them.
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
