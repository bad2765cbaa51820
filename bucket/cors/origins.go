package cors

import (
	"fmt"
	"regexp"
	"strings"
)

// Origins holds the server-wide origins, which apply to buckets without CORS rules.
type Origins struct {
	all      bool             // the list contains "*"
	patterns []*regexp.Regexp // the other entries
}

// ParseOrigins parses a list of origins such as "https://app.example.org". In an origin, * matches
// any sequence of characters and ? matches one character. It returns nil if the list is empty.
func ParseOrigins(list []string) (*Origins, error) {
	if len(list) == 0 {
		return nil, nil
	}
	o := &Origins{}
	wildcards := strings.NewReplacer(`\*`, ".*", `\?`, ".")
	for _, entry := range list {
		pattern := strings.TrimSuffix(entry, "/")
		switch {
		case pattern == "*":
			o.all = true
		case isOriginPattern(pattern):
			o.patterns = append(o.patterns, regexp.MustCompile("(?i)^"+wildcards.Replace(regexp.QuoteMeta(pattern))+"$"))
		default:
			return nil, fmt.Errorf("invalid CORS origin %q: must be * or SCHEME://HOST[:PORT] without a path, such as https://*.example.org", entry)
		}
	}
	return o, nil
}

// isOriginPattern reports whether pattern can match an Origin header. The scheme may be omitted if
// a leading * matches it. Browsers send "null" for local files and sandboxed frames.
func isOriginPattern(pattern string) bool {
	scheme, host, hasScheme := strings.Cut(pattern, "://")
	if !hasScheme {
		host = pattern
	}
	if !isValidOrigin(pattern) || strings.ContainsAny(pattern, `#@,"'`) || host == "" || strings.Contains(host, "/") {
		return false
	}
	return hasScheme && scheme != "" || pattern[0] == '*' || pattern == "null"
}

// Rules returns the rules for a request from origin. They allow all methods and headers, or nothing
// if the origin is not listed.
//
// An origin that matches only "*" may send the browser's cookies only if the request is presigned.
// The server ignores cookies, but a proxy in front of it may use them to protect a public bucket,
// and every web site could then read that bucket on behalf of its visitors.
func (o *Origins) Rules(origin string, presigned bool) *Config {
	listed := o.all && presigned
	for _, p := range o.patterns {
		listed = listed || len(origin) <= maxOrigin && p.MatchString(origin)
	}
	switch {
	case !listed && !o.all:
		return &Config{}
	case !listed:
		origin = "*"
	}
	return &Config{Rules: []Rule{{
		AllowedOrigins: []string{origin}, AllowedMethods: supportedMethods, AllowedHeaders: []string{"*"},
		ExposeHeaders: exposedHeaders, MaxAgeSeconds: -1,
	}}}
}

// exposedHeaders lists the response headers that scripts from server-wide origins can read. The *
// covers all headers, but browsers ignore it in a request with cookies.
var exposedHeaders = []string{
	"ETag", "Location", "Date", "Server", "Accept-Ranges", "Content-Range", "Content-Encoding", "Content-Disposition", "Retry-After",
	"x-amz-bucket-region", "x-amz-request-id", "x-amz-version-id", "*",
}
