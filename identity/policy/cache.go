package policy

import "slices"

// maxCachedResults is the maximum number of results that a Cache keeps per condition. One result is
// not enough, because a request can require several actions, each with different condition values.
// A larger limit would not help, because values such as s3:VersionId differ for every object.
const maxCachedResults = 4

// A Cache holds the results of evaluated conditions. It speeds up the authorization of an HTTP
// request that involves many objects or buckets. A result is reused only if the condition's inputs
// are unchanged, so a Cache never affects a decision.
//
// The zero Cache is ready to use. It is not safe for concurrent use.
type Cache struct {
	results map[*condition][]cachedResult
}

type cachedResult struct {
	inputs [][]string // values of the condition keys listed in condition.reads
	result bool
}

// evaluate returns the result of cond, from the cache if possible. A nil Cache caches nothing.
func (c *Cache) evaluate(cond *condition, e *env) bool {
	if c == nil {
		return cond.evaluate(e)
	}
	known := c.results[cond]
	for _, r := range known {
		if slices.EqualFunc(cond.reads, r.inputs, func(key string, cached []string) bool { return slices.Equal(e.lookupKey(key), cached) }) {
			return r.result
		}
	}
	r := cachedResult{result: cond.evaluate(e)}
	if len(known) < maxCachedResults {
		for _, key := range cond.reads {
			// Clone the result, because lookupKey reuses its slice.
			r.inputs = append(r.inputs, slices.Clone(e.lookupKey(key)))
		}
		if c.results == nil {
			c.results = map[*condition][]cachedResult{}
		}
		c.results[cond] = append(known, r)
	}
	return r.result
}
