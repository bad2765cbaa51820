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

// handlePreflight responds to a CORS preflight request. A missing bucket gets the same response as
// a bucket without CORS rules.
func (c *call) handlePreflight() error {
	rules, err := c.corsRules()
	if err != nil && !kind.Is(err, kind.NoSuchBucket) {
		return err
	}
	h := c.r.Header
	allowed, err := rules.Preflight(c.header(headerOrigin), c.header(headerRequestMethod), strings.Join(h[headerRequestHeaders], ","))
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
	origin := c.header(headerOrigin)
	if origin == "" || c.level == levelService {
		return
	}
	rules, err := c.corsRules()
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

// corsRules returns the bucket's CORS rules, or nil if it has none.
func (c *call) corsRules() (*cors.Config, error) {
	if c.level == levelService || !params.ValidBucketName(c.bucket) {
		return nil, nil
	}
	b, err := c.bucketInfo()
	if err != nil {
		return nil, err
	}
	r := c.s.buckets.Rules(b)
	return r.CORS, r.CORSError
}
