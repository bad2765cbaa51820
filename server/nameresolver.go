package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"holdfast/internal/wait"
)

// staleDNSTimeout is how long a node waits for its name to resolve to a local address. It must be
// longer than 30 s, because Kubernetes caches the address of a replaced pod for that long.
const staleDNSTimeout = 45 * time.Second

// nameCheckInterval is the time between DNS lookups of this node's own name. The lookups are
// repeated only if the node appears to be behind NAT.
const nameCheckInterval = 10 * time.Second

// errStaleAddress indicates that this node advertises an outdated address. The node stops and must
// be restarted, because the gossip protocol does not allow a member to change its address.
var errStaleAddress = errors.New("this node advertises an outdated address and must be restarted")

// nameResolver resolves the name that this node advertises.
type nameResolver struct {
	lookup  func(ctx context.Context, network, host string) ([]net.IP, error)
	isLocal func(net.IP) bool
	logger  *slog.Logger
}

// resolve returns the IP address of host, preferring IPv4. It retries failed lookups until ctx is
// done. If none of the addresses belongs to this machine after staleDNSTimeout, resolve assumes
// that the node is behind NAT and returns the first address.
func (r nameResolver) resolve(ctx context.Context, host string) (string, error) {
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return host, nil
	}
	var logged, firstAnswer time.Time
	for {
		ips, local, err := r.lookupAddresses(ctx, host)
		if local != nil {
			return local.String(), nil
		}
		switch {
		case len(ips) == 0:
		case firstAnswer.IsZero():
			firstAnswer = time.Now()
		case time.Since(firstAnswer) >= staleDNSTimeout:
			r.logger.Warn("the advertised address is not local (assuming NAT); set --advertise to an IP address to avoid the startup delay", "name", host, "address", ips[0])
			return ips[0].String(), nil
		}
		if time.Since(logged) >= waitLogInterval {
			logged = time.Now()
			r.logger.Warn("waiting for this node's name to resolve to a local address; check DNS and --advertise", "name", host, "addresses", ips, "error", err)
		}
		if err := wait.Sleep(ctx, time.Second); err != nil {
			return "", err
		}
	}
}

// lookupAddresses returns the addresses of host, with IPv4 addresses first. If one of them belongs
// to this machine and is suitable for advertising, it is also returned as local. Otherwise local is
// nil.
func (r nameResolver) lookupAddresses(ctx context.Context, host string) (ips []net.IP, local net.IP, err error) {
	ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
	defer cancel()
	ips, err = r.lookup(ctx, "ip", host)
	slices.SortStableFunc(ips, func(a, b net.IP) int { return len(b.To4()) - len(a.To4()) })
	// If the name has an IPv4 address, do not choose a local IPv6 address instead, because peers
	// may depend on IPv4.
	if i := slices.IndexFunc(ips, r.isLocal); i >= 0 && len(ips[i].To4()) == len(ips[0].To4()) {
		local = ips[i]
	}
	return ips, local, err
}

// watch keeps looking up host after resolve has assumed that the node is behind NAT. advertised is
// the address that resolve returned. If host later resolves to a local address instead, the
// assumption was wrong, and watch returns errStaleAddress. It returns nil when ctx is done. It also
// returns nil immediately if advertised is local or was configured explicitly.
func (r nameResolver) watch(ctx context.Context, host, advertised string) error {
	ip := net.ParseIP(advertised)
	if host == advertised || r.isLocal(ip) {
		return nil
	}
	for wait.Sleep(ctx, nameCheckInterval) == nil {
		all, local, _ := r.lookupAddresses(ctx, host) // a failed lookup is retried
		// A name may resolve to a loopback address while DNS is unavailable.
		if local != nil && !local.IsLoopback() && !slices.ContainsFunc(all, ip.Equal) {
			return fmt.Errorf("%w: %s resolved to %s at startup, and now resolves to %s", errStaleAddress, host, advertised, local)
		}
	}
	return nil
}

// isLocalIP reports whether ip belongs to this machine.
func isLocalIP(ip net.IP) bool {
	addresses, err := net.InterfaceAddrs()
	return err != nil || ip.IsLoopback() || slices.ContainsFunc(addresses, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}
