package cors

import (
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/kind"
)

// Limits on CORS request headers. Browsers stay well below them.
const (
	maxOrigin         = 2048 // maximum length of Origin in bytes
	maxRequestHeaders = 256  // maximum number of header names
)

// Header is an HTTP response header.
type Header struct{ Name, Value string }

// ResponseHeaders returns the CORS headers for a request that is not a preflight, or nil if no rule
// matches. A nil Config has no rules.
//
// If the request has an Access-Control-Request-Method header, the caller should pass that header's
// value as method, to match the behavior of AWS.
func (c *Config) ResponseHeaders(origin, method string) []Header {
	r, allowed := c.match(origin, method, nil)
	if r == nil {
		return nil
	}
	return r.responseHeaders(allowed, nil)
}

// Preflight returns the response headers for an OPTIONS request. The arguments are the values of
// the Origin, Access-Control-Request-Method and Access-Control-Request-Headers headers. The last is
// a comma-separated list. Any error has kind.BadRequest or kind.PreflightForbidden.
func (c *Config) Preflight(origin, requestMethod, requestHeaders string) ([]Header, error) {
	switch {
	case origin == "":
		return nil, kind.New(kind.BadRequest, "Insufficient information. Origin request header needed.")
	case c == nil:
		return nil, kind.New(kind.PreflightForbidden, "CORSResponse: CORS is not enabled for this bucket.")
	case requestMethod == "":
		return nil, kind.New(kind.BadRequest, "Invalid Access-Control-Request-Method: null")
	case !isSupportedMethod(requestMethod):
		return nil, kind.New(kind.BadRequest, "Invalid Access-Control-Request-Method: %s", requestMethod)
	}
	names, ok := parseHeaderNames(requestHeaders)
	if ok {
		if r, allowed := c.match(origin, requestMethod, names); r != nil {
			return r.responseHeaders(allowed, names), nil
		}
	}
	return nil, kind.New(kind.PreflightForbidden, "CORSResponse: This CORS request is not allowed. This is usually because the evalution of Origin, request method / Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted by the resource's CORS spec.")
}

// parseHeaderNames parses a comma-separated list of header names. It returns false if a name is
// invalid or the list is too long.
func parseHeaderNames(list string) ([]string, bool) {
	var names []string
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.ToLower(strings.TrimSpace(name)); name == "" {
			continue
		}
		if !isToken(name) || len(names) == maxRequestHeaders {
			return nil, false
		}
		names = append(names, name)
	}
	return names, true
}

// match returns the first rule that matches a request, and the value for
// Access-Control-Allow-Origin.
func (c *Config) match(origin, method string, headers []string) (*Rule, string) {
	if c == nil || !isValidOrigin(origin) {
		return nil, ""
	}
	for i := range c.Rules {
		r := &c.Rules[i]
		if !slices.Contains(r.AllowedMethods, method) || !r.allowsHeaders(headers) {
			continue
		}
		for _, pattern := range r.AllowedOrigins {
			if pattern == "*" {
				return r, "*"
			}
			if matchWildcard(pattern, origin) {
				return r, origin
			}
		}
	}
	return nil, ""
}

func (r *Rule) allowsHeaders(names []string) bool {
	for _, name := range names {
		if !slices.ContainsFunc(r.AllowedHeaders, func(pattern string) bool { return matchWildcard(strings.ToLower(pattern), name) }) {
			return false
		}
	}
	return true
}

// matchWildcard reports whether s matches pattern. The pattern may contain one *, which matches any
// sequence of characters.
func matchWildcard(pattern, s string) bool {
	before, after, star := strings.Cut(pattern, "*")
	if !star {
		return pattern == s
	}
	return len(s) >= len(before)+len(after) && strings.HasPrefix(s, before) && strings.HasSuffix(s, after)
}

// isValidOrigin reports whether origin is safe to echo in a response. Valid origins contain only
// visible ASCII characters.
func isValidOrigin(origin string) bool {
	return origin != "" && len(origin) <= maxOrigin && !strings.ContainsFunc(origin, func(r rune) bool { return r <= ' ' || r > '~' })
}

// responseHeaders returns the CORS response headers for a request that matches r, as AWS would send
// them. Credentials are allowed unless the origin is "*", and Vary lists the request headers that
// affect the response.
func (r *Rule) responseHeaders(origin string, requestedHeaders []string) []Header {
	h := []Header{{"Access-Control-Allow-Origin", origin}, {"Access-Control-Allow-Methods", strings.Join(r.AllowedMethods, ", ")}}
	if len(requestedHeaders) > 0 {
		h = append(h, Header{"Access-Control-Allow-Headers", strings.Join(requestedHeaders, ", ")})
	}
	if len(r.ExposeHeaders) > 0 {
		h = append(h, Header{"Access-Control-Expose-Headers", strings.Join(r.ExposeHeaders, ", ")})
	}
	if r.MaxAgeSeconds >= 0 {
		h = append(h, Header{"Access-Control-Max-Age", strconv.FormatInt(r.MaxAgeSeconds, 10)})
	}
	if origin != "*" {
		h = append(h, Header{"Access-Control-Allow-Credentials", "true"})
	}
	return append(h, Header{"Vary", "Origin, Access-Control-Request-Headers, Access-Control-Request-Method"})
}
