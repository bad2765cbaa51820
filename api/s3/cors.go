package s3

import (
	"cmp"
	"net/http"
	"strings"

	"holdfast/api/s3/params"
	"holdfast/bucket/cors"
	"holdfast/internal/kind"
)

const (
	headerOrigin         = "Origin"
	headerRequestMethod  = "Access-Control-Request-Method"
	headerRequestHeaders = "Access-Control-Request-Headers"
	prefixAllow          = "Access-Control-"
	headerVary           = "Vary"
)

// handlePreflight responds to a CORS preflight request.
func (c *call) handlePreflight() error {
	method := c.header(headerRequestMethod)
	rules, err := c.corsRules(method)
	if err != nil {
		return err
	}
	allowed, err := rules.Preflight(c.header(headerOrigin), method, strings.Join(c.r.Header[headerRequestHeaders], ","))
	if err != nil {
		return err
	}
	c.w.setCORSHeaders(allowed)
	c.w.sendEmpty(http.StatusOK)
	return nil
}

// applyCORS adds the CORS headers for the request's origin. Error responses also need these
// headers, so that a web page can read the error. applyCORS runs before authentication, but it
// reveals no more than a preflight request does.
func (c *call) applyCORS() {
	if c.s.origins != nil {
		// Otherwise a browser would reuse the response to an <img> element, which has no CORS
		// headers, for a script's request.
		c.w.Header()[headerVary] = varyOrigin
	}
	origin := c.header(headerOrigin)
	if origin == "" {
		return
	}
	rules, err := c.corsRules(c.r.Method)
	if err != nil || rules == nil {
		return
	}
	method := cmp.Or(c.header(headerRequestMethod), c.r.Method)
	if allowed := rules.ResponseHeaders(origin, method); allowed != nil {
		c.w.setCORSHeaders(allowed)
		return
	}
	c.w.Header()[headerVary] = varyOrigin // caches must not serve this response to another origin
}

// varyOrigin is shared between responses and must not be modified.
var varyOrigin = []string{"Origin, Access-Control-Request-Headers, Access-Control-Request-Method"}

// corsRules returns the CORS rules for a request with the given method, or nil if there are none.
// The bucket's rules take precedence over the server-wide origins. A missing bucket is treated like
// a bucket without rules.
func (c *call) corsRules(method string) (*cors.Config, error) {
	if c.level != levelService && params.ValidBucketName(c.bucket) {
		b, err := c.bucketInfo()
		if err == nil {
			if r := c.s.buckets.Rules(b); r.CORS != nil || r.CORSError != nil {
				return r.CORS, r.CORSError
			}
		} else if !kind.Is(err, kind.NoSuchBucket) {
			return nil, err
		}
	}
	// IAM and STS share the root path with ListBuckets.
	if c.s.origins == nil || c.level == levelService && method != get || c.isMinIORequest() {
		return nil, nil
	}
	presigned := c.query.Has("X-Amz-Algorithm") && c.query.Has("X-Amz-Signature")
	form := c.level == levelBucket && method == post && len(c.query) == 0
	return c.s.origins.Rules(c.header(headerOrigin), presigned || form), nil
}
