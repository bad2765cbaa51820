package server

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"holdfast/internal/beat"
)

// staleDNSTimeout is how long a node waits for its name to resolve to a local address. It exceeds
// the 30 s for which Kubernetes caches the address of a replaced pod.
const staleDNSTimeout = 45 * time.Second

// nameResolver resolves the name that this node advertises.
type nameResolver struct {
	lookup  func(ctx context.Context, network, host string) ([]net.IP, error)
	isLocal func(net.IP) bool
	logger  *slog.Logger
}

// resolve returns the IP address of host, preferring IPv4. It retries failed lookups until ctx is
// done. It accepts an address of another machine only after staleDNSTimeout, assuming NAT.
func (r nameResolver) resolve(ctx context.Context, host string) (string, error) {
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return host, nil
	}
	var logged, firstAnswer time.Time
	for {
		attempt, cancel := context.WithTimeout(ctx, resolvePatience)
		ips, err := r.lookup(attempt, "ip", host)
		cancel()
		slices.SortStableFunc(ips, func(a, b net.IP) int { return len(b.To4()) - len(a.To4()) })
		// A local IPv6 address does not replace an IPv4 address, which peers may depend on.
		if i := slices.IndexFunc(ips, r.isLocal); i >= 0 && len(ips[i].To4()) == len(ips[0].To4()) {
			return ips[i].String(), nil
		}
		switch {
		case len(ips) == 0:
		case firstAnswer.IsZero():
			firstAnswer = time.Now()
		case time.Since(firstAnswer) >= staleDNSTimeout:
			r.logger.Warn("advertising an address that is not local, assuming NAT; set --advertise to the IP address to skip the wait", "name", host, "address", ips[0])
			return ips[0].String(), nil
		}
		if time.Since(logged) >= waitLine {
			logged = time.Now()
			r.logger.Warn("waiting for this node's name to resolve to a local address; check DNS and --advertise", "name", host, "addresses", ips, "error", err)
		}
		if err := beat.Pause(ctx, time.Second); err != nil {
			return "", err
		}
	}
}

// isLocalIP reports whether ip belongs to this machine.
func isLocalIP(ip net.IP) bool {
	addresses, err := net.InterfaceAddrs()
	return err != nil || ip.IsLoopback() || slices.ContainsFunc(addresses, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}
