package servercmd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"holdfast/cli/cmdline"
	"holdfast/internal/quantity"
	"holdfast/internal/redact"
	"holdfast/node/cache"
	"holdfast/server"
)

// Default ports for traffic between nodes.
const (
	peerPort   = "9001"
	gossipPort = "9002"
)

type networkFlags struct {
	join                    []string
	expect                  int
	zone, name              string
	peer, gossip, advertise string
	repairAfter             time.Duration
	readCache               string
	readCacheFlag           *pflag.Flag
}

func (n *networkFlags) bind(f *pflag.FlagSet) {
	f.StringArrayVar(&n.join, "join", nil, "peer address of another node, `HOST[:PORT]`; repeatable or comma-separated")
	f.IntVar(&n.expect, "expect", 0, "`number` of storage nodes that form a new cluster; ignored once the cluster exists")
	f.StringVar(&n.zone, "zone", "", "failure domain of this node, for example its rack; data is spread across zones")
	f.StringVar(&n.name, "node-name", "", "display name of this node (default: the host name)")
	addressVar(f, &n.peer, "peer-address", ":"+peerPort, "listen `address` for requests, shards and metadata from other nodes; used only with --join or --expect")
	addressVar(f, &n.gossip, "gossip-address", ":"+gossipPort, "listen `address` for gossip, TCP and UDP; used only with --join or --expect")
	f.StringVar(&n.advertise, "advertise", "", "`host` name or IP address that other nodes use to reach this one (default: host of --peer-address, or this machine's address)")
	f.StringVar(&n.readCache, "read-cache", "256MiB", "maximum `size` of the in-memory cache for data that is read repeatedly from other nodes; 0 disables it. The default is capped at one eighth of the cgroup memory limit")
	n.readCacheFlag = f.Lookup("read-cache")
	cmdline.DurationVar(f, &n.repairAfter, "repair-after", 15*time.Minute, "how long a drive can be unreachable before its data is rebuilt on other drives")
}

// maxExpect is the largest allowed --expect. A larger value is almost certainly a typo.
const maxExpect = 1000

func (n *networkFlags) networkConfig() (server.Network, error) {
	out := server.Network{Expect: n.expect, Zone: n.zone, Name: n.name, Peer: n.peer, Gossip: n.gossip, RepairAfter: n.repairAfter}
	var errs cmdline.ErrorList
	hosts := cmdline.SplitHosts(n.join)
	for _, text := range hosts {
		address, err := withDefaultPort(text, peerPort)
		if err != nil {
			errs.Add(fmt.Errorf("--join %s: %w", redact.URL(text), err))
			continue
		}
		out.Join = append(out.Join, address)
	}
	switch {
	case n.expect < 0 || n.expect > maxExpect:
		errs.Add(fmt.Errorf("--expect %d is out of range: use 1 to %d", n.expect, maxExpect))
	case n.expect > 1 && len(hosts) == 0:
		errs.Add(errors.New("--expect requires --join with the addresses of the other nodes"))
	}
	if n.repairAfter <= 0 {
		errs.Add(errors.New("--repair-after must be positive"))
	}
	if !out.Enabled() {
		return out, errs.Join()
	}
	var err error
	if out.ReadCache, err = quantity.ParseBytes(n.readCache); err != nil {
		errs.Add(fmt.Errorf("--read-cache: %w", err))
	} else if out.ReadCache > 0 && out.ReadCache < cache.MinBytes {
		errs.Add(fmt.Errorf("--read-cache %s is too small: use at least %dMiB, or 0 to disable the cache", n.readCache, cache.MinBytes>>20))
	}
	out.ReadCacheIsDefault = !n.readCacheFlag.Changed
	if out.Name == "" {
		out.Name, _ = os.Hostname() // on error, the node is displayed by its ID
	}
	out.Advertise, err = resolveAdvertiseHost(n.advertise, n.peer, out.Join)
	errs.Add(err)
	return out, errs.Join()
}

// withDefaultPort validates an address of the form HOST or HOST:PORT, and appends defaultPort if
// the address has no port.
func withDefaultPort(address, defaultPort string) (string, error) {
	if strings.Contains(address, "/") || isPort(address) {
		return "", errors.New("specify the peer address as HOST or HOST:PORT, without https://")
	}
	host, given, err := net.SplitHostPort(address)
	if err != nil {
		return net.JoinHostPort(strings.Trim(address, "[]"), defaultPort), nil
	}
	if n, err := strconv.Atoi(given); err != nil || n < 1 || n > 65535 || host == "" {
		return "", errors.New("invalid address: must be HOST or HOST:PORT")
	}
	return address, nil
}

// resolveAdvertiseHost returns the host that other nodes use to reach this node. It prefers the
// value of --advertise, followed by the host of the listen address. If neither is set,
// pickLocalAddress chooses a local IP address.
func resolveAdvertiseHost(advertise, listenAddr string, peers []string) (string, error) {
	if _, _, err := net.SplitHostPort(advertise); err == nil || strings.Contains(advertise, "/") {
		return "", fmt.Errorf("--advertise %s: use a host without a port; --peer-address and --gossip-address set the ports", advertise)
	}
	if advertise != "" {
		return strings.Trim(advertise, "[]"), nil
	}
	host, _, err := net.SplitHostPort(listenAddr)
	if err != nil {
		return "", fmt.Errorf("--peer-address %s: %w", listenAddr, err)
	}
	if ip := net.ParseIP(host); host != "" && (ip == nil || !ip.IsUnspecified()) {
		return host, nil
	}
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return "", fmt.Errorf("listing local network addresses: %w", err)
	}
	var own []string
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && n.IP.To4() != nil {
			own = append(own, n.IP.String())
		}
	}
	return pickLocalAddress(own, peers, sourceIPFor)
}

// pickLocalAddress returns the machine's address if it has exactly one. Otherwise it calls sourceIP
// for each peer in turn, and returns the first non-loopback source address.
func pickLocalAddress(localAddrs, peers []string, sourceIP func(other string) net.IP) (string, error) {
	if len(localAddrs) == 1 {
		return localAddrs[0], nil
	}
	for _, other := range peers {
		if ip := sourceIP(other); ip != nil && !ip.IsLoopback() { // this machine's own name may resolve to loopback
			return ip.String(), nil
		}
	}
	return "", fmt.Errorf("found %d local addresses (%s); set --advertise to an address that other nodes can reach", len(localAddrs), strings.Join(localAddrs, ", "))
}

// peerLookupTimeout is the timeout for resolving a peer's host name.
const peerLookupTimeout = 2 * time.Second

// sourceIPFor returns the local IP address that would be used to connect to the given address, or
// nil if there is no route. It sends no packets to that address.
func sourceIPFor(address string) net.IP {
	c, err := net.DialTimeout("udp", address, peerLookupTimeout)
	if err != nil {
		return nil
	}
	defer func() { _ = c.Close() }()
	local, ok := c.LocalAddr().(*net.UDPAddr)
	if !ok {
		return nil
	}
	return local.IP
}
