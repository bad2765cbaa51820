package s3

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"unicode/utf8"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
	"holdfast/object"
)

// level specifies whether a request addresses the service, a bucket or an object.
type level uint8

const (
	levelService level = iota
	levelBucket
	levelObject
)

// target is the resource that a request addresses: the service, a bucket, or a key in a bucket.
type target struct {
	level       level
	bucket, key string
}

// parseTarget extracts the bucket and key from the host and path. It uses r.URL.Path, which
// net/http has already unescaped and which sigv4 uses to verify the signature. The path is never
// cleaned or unescaped again.
func parseTarget(r *http.Request, domains []string) (target, error) {
	path := r.URL.Path
	if path == "" || path[0] != '/' {
		return target{}, s3err.Standard(kind.InvalidURI)
	}
	path = path[1:]
	if !utf8.ValidString(path) {
		return target{}, s3err.Standard(kind.InvalidURI)
	}
	bucket, hosted := bucketFromHost(r.Host, domains)
	key := path
	if !hosted {
		if path == "" {
			return target{level: levelService}, nil
		}
		bucket, key, _ = strings.Cut(path, "/")
	}
	t := target{level: levelBucket, bucket: bucket, key: key}
	if key != "" {
		t.level = levelObject
	}
	return t, nil
}

// validate rejects invalid bucket names and keys that are too long.
func (t target) validate() error {
	if t.level == levelService {
		return nil
	}
	if !params.ValidBucketName(t.bucket) {
		return s3err.Standard(kind.InvalidBucketName)
	}
	if len(t.key) > object.MaxKeyLen {
		return s3err.Standard(kind.KeyTooLong)
	}
	return nil
}

// ParseDomains normalizes the base domains for virtual-hosted-style requests into the form that
// IsVirtualHosted expects. It accepts a leading wildcard, a trailing dot and upper-case letters.
func ParseDomains(list []string) ([]string, error) {
	all := make([]string, 0, len(list))
	for _, given := range list {
		d := strings.ToLower(strings.TrimSpace(given))
		d = strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(d, "*"), "."), ".")
		if d == "" || strings.HasPrefix(d, ".") || strings.ContainsAny(d, "*:/ ") {
			return nil, fmt.Errorf("domain %q is not a host name; omit the scheme, port and path, as in s3.example.com", given)
		}
		all = append(all, d)
	}
	return all, nil
}

// IsVirtualHosted reports whether host is a subdomain of one of domains. If so, the host contains
// the bucket name and the whole path is the key.
func IsVirtualHosted(host string, domains []string) bool {
	_, hosted := bucketFromHost(host, domains)
	return hosted
}

// bucketFromHost returns the bucket of a virtual-hosted-style request, which is the part of host
// before the longest matching domain.
func bucketFromHost(host string, domains []string) (string, bool) {
	if len(domains) == 0 {
		return "", false
	}
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = strings.TrimSuffix(host, ".") // clients use fully qualified names to avoid DNS search domains
	bucket, longest := "", 0
	for _, d := range domains {
		n := len(host) - len(d)
		if n >= 0 && len(d) > longest && strings.EqualFold(host[n:], d) && (n == 0 || host[n-1] == '.') {
			bucket, longest = host[:max(0, n-1)], len(d)
		}
	}
	return strings.ToLower(bucket), bucket != ""
}
