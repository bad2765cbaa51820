package s3

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"holdfast/internal/netutil"
)

// Client returns the client's address and reports whether the client uses TLS. The address is empty
// if it is unknown. The other APIs on the same port use these values to evaluate policies.
func (s *Server) Client(r *http.Request) (address string, secure bool) {
	return s.sourceIP(r), s.overTLS(r)
}

// CanSendSecrets reports whether a response may contain a new secret key. This is the case if the
// client uses TLS or is on this machine, or if the operator allows plain HTTP. A client that
// reaches a local proxy without TLS does not count as local.
func (s *Server) CanSendSecrets(r *http.Request) bool {
	return s.cfg.SecretsOverHTTP || s.overTLS(r) || netutil.IsLoopbackPeer(r.RemoteAddr) && allHTTPS(r.Header["X-Forwarded-Proto"])
}

// overTLS reports whether the client uses TLS. If the peer is a trusted proxy, its
// X-Forwarded-Proto header takes precedence over the state of the connection. A proxy may use TLS
// to reach this server while serving its own clients over plain HTTP.
func (s *Server) overTLS(r *http.Request) bool {
	if proto := r.Header["X-Forwarded-Proto"]; len(proto) > 0 {
		if peer, ok := parseRemoteAddr(r.RemoteAddr); ok && s.isTrustedProxy(peer) {
			return allHTTPS(proto)
		}
	}
	return r.TLS != nil
}

// allHTTPS reports whether every entry of X-Forwarded-Proto is https. Checking only the first entry
// is not enough, because the client may have forged it.
func allHTTPS(lines []string) bool {
	for _, line := range lines {
		for proto := range strings.SplitSeq(line, ",") {
			if !strings.EqualFold(strings.TrimSpace(proto), "https") {
				return false
			}
		}
	}
	return true
}

// sourceIP returns the client's address. Behind trusted proxies, this is the last entry of
// X-Forwarded-For that is not a trusted proxy. If that entry is not a valid address, sourceIP
// returns "". It does not fall back to earlier entries, because the client controls them.
func (s *Server) sourceIP(r *http.Request) string {
	peer, ok := parseRemoteAddr(r.RemoteAddr)
	if !ok {
		return ""
	}
	if !s.isTrustedProxy(peer) {
		return peer.String()
	}
	for _, line := range slices.Backward(r.Header["X-Forwarded-For"]) {
		for end := len(line); end >= 0; {
			comma := strings.LastIndexByte(line[:end], ',')
			a, ok := parseHop(line[comma+1 : end])
			if !ok {
				return ""
			}
			if !s.isTrustedProxy(a) {
				return a.String()
			}
			end = comma
		}
	}
	return peer.String()
}

// parseHop parses one entry of X-Forwarded-For: an address, IPv4:port, [IPv6] or [IPv6]:port.
func parseHop(hop string) (netip.Addr, bool) {
	hop = strings.TrimSpace(hop)
	if strings.HasSuffix(hop, "]") {
		hop += ":0"
	}
	if withPort, err := netip.ParseAddrPort(hop); err == nil {
		return withPort.Addr().WithZone("").Unmap(), true
	}
	a, err := netip.ParseAddr(hop)
	return a.WithZone("").Unmap(), err == nil
}

func (s *Server) isTrustedProxy(a netip.Addr) bool {
	return slices.ContainsFunc(s.cfg.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(a) })
}

// baseURL returns the scheme and host that the client used.
func (s *Server) baseURL(r *http.Request) string {
	if s.overTLS(r) {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

func parseRemoteAddr(remote string) (netip.Addr, bool) {
	ap, err := netip.ParseAddrPort(remote)
	if err != nil {
		return netip.Addr{}, false
	}
	return ap.Addr().Unmap(), true
}
