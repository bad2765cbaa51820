package miniomode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/cli/cmdline"
	"holdfast/erasure"
	"holdfast/internal/redact"
)

// MinIO's nodes communicate through the S3 port, and setups use the ports next to it for the console
// and for other nodes. A node's own ports are therefore at these distances from its S3 port.
const (
	peerPortOffset   = 10000
	gossipPortOffset = 20000
	maxPort          = 65535
)

// maxSetDrives is the size of MinIO's largest erasure set.
const maxSetDrives = 16

// lookupTimeout limits the time for resolving all host names. A node must resolve only its own name.
const lookupTimeout = 10 * time.Second

// A node is the host and S3 port in a drive's URL. It is zero for a local path.
type node struct {
	host string
	port int
}

func (n node) address(offset int) string {
	return net.JoinHostPort(n.host, strconv.Itoa(n.port+offset))
}

// An endpoint is one drive in MinIO's arguments.
type endpoint struct {
	node
	path string
	// inFirstPool is true for the drives that MinIO's cluster starts with. Users append further pools
	// when they expand it.
	inFirstPool bool
}

// applyDrives sets t.Data and, if the drives are URLs, the flags that form a cluster.
func (t *translation) applyDrives(ctx context.Context, args []string) {
	host, portText, _ := net.SplitHostPort(t.value("address")) // the server reports an invalid address
	port, _ := strconv.Atoi(portText)
	endpoints, err := parseEndpoints(t.driveArgs(args), port)
	if err == nil && len(endpoints) > 0 {
		err = t.applyEndpoints(ctx, endpoints, node{strings.ToLower(host), port})
	}
	t.errs.Add(err)
}

// driveArgs returns MinIO's drive arguments, which variables can supply or override.
func (t *translation) driveArgs(args []string) []string {
	if t.flags.Changed(cmdline.DataFlag) {
		return args
	}
	if _, volumes := t.first("MINIO_ARGS", "MINIO_VOLUMES", "MINIO_ENDPOINTS"); volumes != "" {
		args = strings.Fields(volumes)
	}
	if dir := t.get("MINIO_DATA_DIR"); len(args) == 0 && dir != "" {
		args = []string{dir}
	}
	hosts := cmdline.SplitHosts([]string{t.get("MINIO_DISTRIBUTED_NODES")})
	if !t.isOn("MINIO_DISTRIBUTED_MODE_ENABLED", false) || slices.ContainsFunc(args, isURL) {
		return args
	}
	if len(hosts) == 0 {
		t.errs.Add(errors.New("MINIO_DISTRIBUTED_MODE_ENABLED requires MINIO_DISTRIBUTED_NODES"))
	}
	var urls []string
	for _, host := range hosts {
		if strings.Contains(host, "/") {
			urls = append(urls, "http://"+host)
			continue
		}
		for _, dir := range args {
			urls = append(urls, "http://"+host+dir)
		}
	}
	return urls
}

func isURL(arg string) bool { return strings.Contains(arg, "://") }

// parseEndpoints expands MinIO's drive arguments. Each argument with a range is a pool. Arguments
// without ranges form a single pool.
func parseEndpoints(args []string, defaultPort int) (all []endpoint, err error) {
	hasPools := len(args) > 0 && strings.Contains(args[0], "...")
	for i, arg := range args {
		if isURL(arg) != isURL(args[0]) {
			return nil, errors.New("the drives must be either all URLs or all local directories")
		}
		texts, err := cmdline.ExpandRanges(arg)
		if err != nil {
			return nil, err
		}
		for _, text := range texts {
			e := endpoint{path: text, inFirstPool: i == 0 || !hasPools}
			if isURL(text) {
				u, err := url.Parse(text)
				if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || strings.Trim(u.Path, "/") == "" {
					return nil, fmt.Errorf("invalid drive %s: use http://HOST[:PORT]/DIRECTORY", redact.URL(text))
				}
				port, _ := strconv.Atoi(u.Port()) // url.Parse accepts only digits
				e.node, e.path = node{strings.ToLower(u.Hostname()), cmp.Or(port, defaultPort)}, u.Path
			}
			all = append(all, e)
		}
	}
	return all, nil
}

func (t *translation) applyEndpoints(ctx context.Context, endpoints []endpoint, listen node) error {
	var nodes, founders []node
	drives := map[node]int{}
	for _, e := range endpoints {
		if !slices.Contains(nodes, e.node) {
			nodes = append(nodes, e.node)
		}
		if drives[e.node]++; e.inFirstPool {
			founders, t.firstPool = nodes, t.firstPool+1
		}
	}
	t.TotalDrives = len(endpoints)
	for _, n := range founders {
		t.DrivesPerNode = append(t.DrivesPerNode, drives[n])
	}
	self, err := nodes[0], error(nil)
	if self != (node{}) {
		if self, err = findSelf(ctx, nodes, listen); err != nil {
			return err
		}
	}
	for _, e := range endpoints {
		if e.node != self {
			continue
		}
		if e.path != "" && strings.IndexAny(e.path, "/.~") != 0 { // MinIO creates a relative directory
			e.path = "./" + e.path
		}
		t.Data = append(t.Data, e.path)
	}
	if len(nodes) == 1 {
		return nil
	}
	return t.applyCluster(self, listen, nodes, founders)
}

// applyCluster sets the flags that make self a node of the cluster. Only the founders may form a new
// cluster.
func (t *translation) applyCluster(self, listen node, nodes, founders []node) error {
	const source = "the drive URLs"
	var join []string
	for _, n := range nodes {
		if t.flags.Changed("peer-address") { // assume that all nodes use this port
			_, port, _ := net.SplitHostPort(t.value("peer-address"))
			join = append(join, net.JoinHostPort(n.host, port))
		} else if join = append(join, n.address(peerPortOffset)); n.port+gossipPortOffset > maxPort {
			return fmt.Errorf("port %d is too high to derive the ports between nodes; set --peer-address and --gossip-address", n.port)
		}
	}
	t.set("peer-address", source, listen.address(peerPortOffset))
	t.set("gossip-address", source, listen.address(gossipPortOffset))
	t.set("join", source, join...)
	t.set("advertise", source, self.host)
	if slices.ContainsFunc(nodes, func(n node) bool { return n.host == self.host && n != self }) {
		t.set("node-name", source, self.host+"-"+strconv.Itoa(self.port))
	}
	t.set("node-name", source, self.host)
	if slices.Contains(founders, self) {
		t.set("expect", source, strconv.Itoa(len(founders)))
	}
	return nil
}

// applyParity derives the scheme from MinIO's standard storage class, which has the form EC:PARITY.
func (t *translation) applyParity(drives int) {
	const variable = "MINIO_STORAGE_CLASS_STANDARD"
	if drives == 0 || t.get(variable) == "" {
		return
	}
	parity, err := strconv.Atoi(strings.TrimPrefix(strings.ToUpper(t.get(variable)), "EC:"))
	t.Parity = &parity
	_, isStored := t.stored[variable]
	width := min(drives, maxSetDrives)
	switch {
	case err != nil || parity < 0:
		t.errs.Add(fmt.Errorf("%s must have the form EC:PARITY, for example EC:2", variable))
	case drives == 1 && parity > 0:
		t.warnf("%s is ignored, because a single drive has no redundancy", variable)
	case parity > width/2:
		t.errs.Add(fmt.Errorf("%s: the parity can be at most %d with %d drives", variable, width/2, drives))
	case parity == 0 && drives > 1:
		t.warnf("%s is ignored, because Holdfast stores parity whenever it has several drives", variable)
	case parity > 0 && isStored && (t.IsCluster || !t.Volume.IsNew): // the store already has a scheme
		t.StoredScheme = erasure.Scheme{K: width - parity, M: parity}
	case parity > 0:
		t.set("scheme", variable, fmt.Sprintf("%d+%d", width-parity, parity))
	}
}

// findSelf returns the node that has the listen address, or else its port and the name or an address
// of this machine.
func findSelf(ctx context.Context, nodes []node, listen node) (node, error) {
	if slices.Contains(nodes, listen) {
		return listen, nil
	}
	candidates := slices.DeleteFunc(slices.Clone(nodes), func(n node) bool { return n.port != listen.port })
	name, _ := os.Hostname() // on error, the addresses decide
	name = strings.ToLower(name)
	// A Kubernetes pod cannot resolve its own full name at first.
	own := slices.DeleteFunc(slices.Clone(candidates), func(n node) bool { return n.host != name && !strings.HasPrefix(n.host, name+".") })
	if len(own) != 1 {
		var err error
		if own, err = localNodes(ctx, candidates); err != nil {
			return node{}, err
		}
	}
	switch len(own) {
	case 0:
		return node{}, fmt.Errorf("no drive URL refers to this machine (%s) and port %d; correct the URLs, the host name or --address", name, listen.port)
	case 1:
		return own[0], nil
	}
	return node{}, fmt.Errorf("both %s and %s in the drive URLs refer to this server; use one name for each node", own[0].host, own[1].host)
}

// localNodes returns the nodes whose names resolve to an address of this machine.
func localNodes(ctx context.Context, nodes []node) ([]node, error) {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("listing local network addresses: %w", err)
	}
	isLocal := func(ip net.IP) bool {
		return ip.IsLoopback() || slices.ContainsFunc(addresses, func(a net.Addr) bool { n, ok := a.(*net.IPNet); return ok && n.IP.Equal(ip) })
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found := make([]node, len(nodes))
	var lookups errgroup.Group
	for i, n := range nodes {
		lookups.Go(func() error {
			// The lookup fails for a container that has not started yet.
			if ips, err := net.DefaultResolver.LookupIP(ctx, "ip", n.host); err == nil && slices.ContainsFunc(ips, isLocal) {
				found[i] = n
			}
			return nil
		})
	}
	err = lookups.Wait()
	return slices.DeleteFunc(found, func(n node) bool { return n == node{} }), err
}
