package pki

import (
	"crypto/x509"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
)

// MaxHosts is the maximum number of names and addresses in a certificate.
const MaxHosts = 100

const hostPattern = `^(\*\.)?([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`

// hosts holds the DNS names and IP addresses that a server certificate must cover.
type hosts struct {
	names []string
	ips   []net.IP
}

// newHosts separates the given hosts into DNS names and IP addresses, and adds localhost and the
// loopback addresses. A name may start with "*.", to support virtual-hosted-style bucket URLs.
func newHosts(extra []string) (hosts, error) {
	h := hosts{}
	pattern := regexp.MustCompile(hostPattern)
	for _, host := range append([]string{"localhost", "127.0.0.1", "::1"}, extra...) {
		host = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(host)), ".")
		if ip := net.ParseIP(strings.Trim(host, "[]")); ip != nil {
			if !slices.ContainsFunc(h.ips, ip.Equal) {
				h.ips = append(h.ips, ip)
			}
			continue
		}
		if len(host) > 253 || !pattern.MatchString(host) {
			return h, fmt.Errorf("pki: %q is not a valid host name or IP address", host)
		}
		if !slices.Contains(h.names, host) {
			h.names = append(h.names, host)
		}
	}
	if len(h.names)+len(h.ips) > MaxHosts {
		return h, fmt.Errorf("pki: too many host names and addresses for a certificate: got %d, maximum is %d", len(h.names)+len(h.ips), MaxHosts)
	}
	return h, nil
}

// coveredBy reports whether c includes all of the hosts.
func (h hosts) coveredBy(c *x509.Certificate) bool {
	for _, name := range h.names {
		if !slices.Contains(c.DNSNames, name) {
			return false
		}
	}
	for _, ip := range h.ips {
		if !slices.ContainsFunc(c.IPAddresses, ip.Equal) {
			return false
		}
	}
	return true
}
