package policy

import (
	"cmp"
	"slices"
	"strings"
)

// Access describes a principal's permissions on the objects whose keys match a pattern.
type Access struct {
	Keys  string `json:"keys"` // key pattern; "*" matches all keys
	Read  bool   `json:"read,omitempty"`
	Write bool   `json:"write,omitempty"`
	// FromBucketPolicy is set if Keys is taken from the bucket policy, and may therefore be secret.
	FromBucketPolicy bool `json:"-"`
}

// ListAccess returns a principal's permissions in a bucket. For each resource pattern in an Allow
// statement, it generates an example object key and evaluates the policies for that key. It
// therefore never reports access that would be denied. Conditions are evaluated with the condition
// keys in r.
func ListAccess(r *Request, p *Policies, bucket string) []Access {
	q := *r
	try := func(keys, key string) Access {
		allowed := func(action string) bool {
			q.Action, q.Resource = action, Resource{Bucket: bucket, Key: key, BucketOwner: cmp.Or(r.Resource.BucketOwner, r.Principal.Account)}
			return Evaluate(&q, p).Allowed()
		}
		return Access{Keys: keys, Read: allowed(GetObject), Write: allowed(PutObject) || allowed(DeleteObject)}
	}
	bucketWide := try("*", "x")
	all := []Access{bucketWide}
	e := newEnv(r)
	addPatterns := func(policies []*Policy, fromBucketPolicy bool) {
		for candidate := range allowedPatterns(policies) {
			key := candidate.exampleKey(&e)
			if matches, _ := candidate.matches(&e, bucket+"/"+key); !matches {
				continue
			}
			a := try(candidate.keyPattern(&e), key)
			more := a.Read && !bucketWide.Read || a.Write && !bucketWide.Write
			if more && !slices.ContainsFunc(all, func(b Access) bool { return b.Keys == a.Keys && b.Read == a.Read && b.Write == a.Write }) {
				a.FromBucketPolicy = fromBucketPolicy && a.Keys != "*"
				all = append(all, a)
			}
		}
	}
	addPatterns(p.Identity, false)
	if p.Bucket != nil {
		addPatterns([]*Policy{p.Bucket}, true)
	}
	return slices.DeleteFunc(all, func(a Access) bool { return !a.Read && !a.Write })
}

// keyPattern returns the part of a resource pattern that follows the bucket name and matches object
// keys.
func (p pattern) keyPattern(e *env) string {
	if _, keys, ok := strings.Cut(p.expand(e, "?", "*"), "/"); ok {
		return keys
	}
	return "*"
}
