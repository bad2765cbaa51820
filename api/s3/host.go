package s3

import (
	"fmt"
	"net"
	"strings"
)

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
