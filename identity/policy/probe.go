package policy

import (
	"iter"
	"maps"
	"slices"
	"strings"
)

// IsBucketVisible reports whether the principal should be able to see that a bucket exists. This is
// the case if the principal's own policies do either of the following:
//
//   - They allow listing the bucket or getting its location.
//   - They name the bucket and allow access to an object in it. A wildcard that matches all
//     buckets is not sufficient, because it would reveal every bucket name. This does not apply to
//     MinIO's dialect.
//
// The principal, time and condition keys are taken from r.
//
// IsBucketVisible evaluates example requests derived from the policies. It has no false positives,
// but unusual patterns or conditions can cause false negatives.
func IsBucketVisible(r *Request, p *Policies, bucket string) bool {
	own := Policies{Identity: p.Identity, Session: p.Session}
	q := *r
	if own.HasMinIOMeaning() { // MinIO tests a listing of the top level
		q.Keys = map[string][]string{MinIOKeyPrefix + "s3:prefix": {""}, MinIOKeyPrefix + "s3:delimiter": {"/"}}
		maps.Copy(q.Keys, r.Keys)
	}
	allowed := func(key string, actions ...string) bool {
		q.Resource = Resource{Bucket: bucket, Key: key, BucketOwner: r.Principal.Account}
		for _, q.Action = range actions {
			if Evaluate(&q, &own).Allowed() {
				return true
			}
		}
		return false
	}
	if allowed("", ListBucket, GetBucketLocation) {
		return true
	}
	e := newEnv(r)
	isMinIO := func(p *Policy) bool { return p.dialect == MinIO }
	for candidate := range allowedPatterns(slices.DeleteFunc(slices.Concat(p.Identity, p.Session), isMinIO)) {
		if !candidate.hasFixedStart() {
			continue
		}
		key := candidate.exampleKey(&e)
		if matches, _ := candidate.matches(&e, bucket+"/"+key); matches && allowed(key, GetObject, PutObject, DeleteObject) {
			return true
		}
	}
	return false
}

// allowedPatterns yields the S3 resource patterns of all Allow statements.
func allowedPatterns(policies []*Policy) iter.Seq[pattern] {
	return func(yield func(pattern) bool) {
		for _, policy := range policies {
			for i := range policy.statements {
				s := &policy.statements[i]
				if !s.allow || s.notResource {
					continue
				}
				for n := range s.resources {
					if s.resources[n].s3 && !yield(s.resources[n].rest) {
						return
					}
				}
			}
		}
	}
}

// hasFixedStart reports whether the pattern starts with a literal or a variable, rather than a
// wildcard.
func (p pattern) hasFixedStart() bool {
	return len(p.tokens) > 0 && (p.tokens[0].kind == literal || p.tokens[0].kind == variable)
}

// IsAllowedOnAnyBucket reports whether the principal's own policies allow r.Action on some bucket.
// It tries one example bucket name per resource pattern.
func IsAllowedOnAnyBucket(r *Request, p *Policies) bool {
	q, e := *r, newEnv(r)
	for candidate := range allowedPatterns(p.Identity) {
		bucket, _, _ := strings.Cut(candidate.example(&e), "/")
		if q.Resource = (Resource{Bucket: bucket, BucketOwner: r.Principal.Account}); bucket != "" && Evaluate(&q, p).Allowed() {
			return true
		}
	}
	return false
}

// exampleKey returns an example of an object key that the pattern matches. If the pattern matches
// no objects, the result is arbitrary.
func (p pattern) exampleKey(e *env) string {
	if _, key, _ := strings.Cut(p.example(e), "/"); key != "" {
		return key
	}
	return "x"
}

// example returns a string that the pattern matches.
func (p pattern) example(e *env) string { return p.expand(e, "x", "") }

// expand returns the pattern's text with the values of its variables, and with one in place of each
// "?" and run in place of each "*".
func (p pattern) expand(e *env, one, run string) string {
	tokens, _ := e.expandVariables(p.tokens, nil)
	var text strings.Builder
	for _, t := range tokens {
		switch t.kind {
		case literal:
			text.WriteString(t.text)
		case anyOne:
			text.WriteString(one)
		case anyRun:
			text.WriteString(run)
		}
	}
	return text.String()
}

// DeniedKeyCandidates returns example object keys that start with prefix and might match a Deny
// statement. It generates one or two keys for each resource of each Deny statement. Use Evaluate to
// check whether a key is actually denied.
func DeniedKeyCandidates(r *Request, p *Policies, bucket, prefix string) (keys []string) {
	e := newEnv(r)
	all := slices.Concat(p.Identity, p.Session)
	if p.Bucket != nil {
		all = append(all, p.Bucket)
	}
	for _, policy := range all {
		for i := range policy.statements {
			s := &policy.statements[i]
			for n := range s.resources {
				if s.allow || !s.resources[n].s3 || !s.resources[n].rest.canMatchPrefix(bucket+"/") {
					continue
				}
				key := s.resources[n].rest.exampleKey(&e)
				if keys = append(keys, prefix+key); strings.HasPrefix(key, prefix) {
					keys = append(keys, key)
				}
			}
		}
	}
	return keys
}
