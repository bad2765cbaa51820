package main

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"holdfast/cluster/operations"
	"holdfast/scripts/faults/disk"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/netns"
)

// fleet manages the nodes of a test cluster.
type fleet struct {
	net           *netns.Net
	dir, binary   string
	secretFile    string
	token         string
	tokenFile     string
	seeds         []string
	expect        int
	drivesPerNode int
	onDisks       bool // each drive has its own file system, which allows power cuts
	smallLimits   bool // see envSmallLimits
	repairAfter   time.Duration
	fronts        *load.Fronts
	members       []*member // storage nodes
	frontNodes    []*member // nodes without drives
	allCreated    []*member // includes nodes that have been removed
}

// newFleet creates a new network and prepares a cluster in it, consisting of storage nodes and one
// front node. It does not start the nodes.
func newFleet(ctx context.Context, opts clusterOptions, dir string) (*fleet, error) {
	net, err := netns.New(ctx)
	if err != nil {
		return nil, err
	}
	return newFleetInNetwork(ctx, net, "", opts, dir)
}

// newFleetInNetwork is like newFleet, but uses an existing network and adds prefix to the node
// names.
func newFleetInNetwork(ctx context.Context, net *netns.Net, prefix string, opts clusterOptions, dir string) (*fleet, error) {
	f := &fleet{net: net, dir: dir, binary: opts.binary, drivesPerNode: opts.drives, onDisks: opts.disks, repairAfter: opts.repairAfter}
	if err := f.generateSecrets(ctx); err != nil {
		return nil, err
	}
	for n := range opts.nodes {
		m, err := f.newMember(ctx, fmt.Sprintf("%sn%d", prefix, n+1), opts.drives)
		if err != nil {
			return nil, err
		}
		f.seeds = append(f.seeds, m.host.IP)
		f.members = append(f.members, m)
	}
	f.expect = opts.nodes
	m, err := f.newMember(ctx, prefix+"f1", 0)
	f.frontNodes = append(f.frontNodes, m)
	return f, err
}

// diskBytes is the size of each drive when --disks is set.
const diskBytes = 4 << 30

// generateSecrets creates the files that hold the cluster secret and the metrics token.
func (f *fleet) generateSecrets(ctx context.Context) error {
	secret, err := exec.CommandContext(ctx, f.binary, "secret", "new").Output()
	if err != nil {
		return fmt.Errorf("generate cluster secret: %w", err)
	}
	random := make([]byte, 20)
	_, _ = rand.Read(random) // never fails
	f.token = hex.EncodeToString(random)
	f.secretFile, f.tokenFile = filepath.Join(f.dir, "cluster.secret"), filepath.Join(f.dir, "metrics.token")
	return errors.Join(os.WriteFile(f.secretFile, secret, 0o600), os.WriteFile(f.tokenFile, []byte(f.token+"\n"), 0o600))
}

// newMember creates the network host and the drives for a node. It does not start the node.
func (f *fleet) newMember(ctx context.Context, name string, numDrives int) (*member, error) {
	h, err := f.net.Add(ctx, name)
	if err != nil {
		return nil, err
	}
	m := &member{fleet: f, host: h, dir: filepath.Join(f.dir, name)}
	f.allCreated = append(f.allCreated, m)
	if err := os.MkdirAll(m.dir, 0o700); err != nil {
		return nil, err
	}
	for n := range numDrives {
		path := filepath.Join(m.dir, fmt.Sprintf("d%d", n+1))
		if f.onDisks {
			d, err := disk.Make(path, diskBytes)
			if err != nil {
				return nil, err
			}
			m.disks, path = append(m.disks, d), filepath.Join(path, "drive")
		}
		m.drives = append(m.drives, path)
	}
	return m, nil
}

// formCluster starts all nodes concurrently and waits until the cluster accepts requests.
func (f *fleet) formCluster(ctx context.Context) error {
	for _, m := range f.allNodes() {
		if err := m.launch(); err != nil {
			return err
		}
	}
	roots, err := f.rootCAs(ctx)
	if err != nil {
		return err
	}
	f.fronts = load.NewFronts(load.ClientConfig{User: accessKey, Password: secretKey, Roots: roots})
	for _, m := range f.allNodes() {
		if m.front, err = f.fronts.Add(m.host.Name, m.address()); err != nil {
			return err
		}
		m.setCondition(load.Absent)
	}
	return f.forEachNode(func(m *member) error { return m.waitReady(ctx) })
}

// rootCAs returns the certificate pool for clients. All nodes have the same CA, because it is
// derived from the cluster secret.
func (f *fleet) rootCAs(ctx context.Context) (*x509.CertPool, error) {
	pool, m := x509.NewCertPool(), f.members[0]
	err := m.waitUntil(ctx, "provisioned with a CA certificate", startTimeout, func() bool {
		pem, err := os.ReadFile(filepath.Join(m.dir, "certs", "ca.pem"))
		return err == nil && pool.AppendCertsFromPEM(pem)
	})
	return pool, err
}

// caFile returns the path of the CA certificate for clients.
func (f *fleet) caFile() string {
	return filepath.Join(slices.Concat(f.frontNodes, f.members)[0].dir, "certs", "ca.pem")
}

// allNodes returns the storage nodes followed by the front nodes.
func (f *fleet) allNodes() []*member {
	return append(append([]*member{}, f.members...), f.frontNodes...)
}

// forEachNode calls fn concurrently for every node and joins the errors.
func (f *fleet) forEachNode(fn func(*member) error) error {
	all := f.allNodes()
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, m := range all {
		wg.Go(func() { errs[i] = fn(m) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// addNode adds a storage node to the running cluster.
func (f *fleet) addNode(ctx context.Context, name string) (*member, error) {
	m, err := f.newMember(ctx, name, f.drivesPerNode)
	if err != nil {
		return nil, err
	}
	if m.front, err = f.fronts.Add(name, m.address()); err != nil {
		return nil, err
	}
	m.setCondition(load.Absent) // send no requests to the node until it is ready
	f.members = append(f.members, m)
	return m, m.start(ctx)
}

// removeNode removes a permanently stopped node from the fleet and from the --join list, as an
// operator would. The list must stay current, because a node with empty drives has no other way to
// find its cluster.
func (f *fleet) removeNode(removed *member) {
	var left []*member
	f.seeds = nil
	for _, m := range f.members {
		if m != removed {
			left, f.seeds = append(left, m), append(f.seeds, m.host.IP)
		}
	}
	f.members = left
}

// drivePaths returns the directories of all drives.
func (f *fleet) drivePaths() (paths []string) {
	for _, m := range f.members {
		paths = append(paths, m.drives...)
	}
	return paths
}

// waitFullRedundancy waits until every node reports full redundancy in two consecutive polls. One
// poll is not enough, because each node reports only on the groups that it leads, and leadership
// can move during a poll.
func (f *fleet) waitFullRedundancy(ctx context.Context, timeout time.Duration) error {
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for rounds := 0; ; {
		if err := f.checkCrashes(); err != nil {
			return err
		}
		problem := f.redundancyProblem()
		if rounds++; problem != "" {
			rounds = 0
		}
		if rounds == 2 {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w; %s", ctx.Err(), problem)
		case <-deadline.C:
			return fmt.Errorf("redundancy not restored after %s: %s", timeout, problem)
		case <-tick.C:
		}
	}
}

// checkCrashes returns an error if any node has exited unexpectedly.
func (f *fleet) checkCrashes() (err error) {
	for _, m := range f.allNodes() {
		err = errors.Join(err, m.checkCrash())
	}
	return err
}

func (f *fleet) redundancyProblem() string {
	var mu sync.Mutex
	problem := ""
	_ = f.forEachNode(func(m *member) error {
		code, body := m.fetch("/-/metrics")
		if v := sumMetric(body, "holdfast_full_redundancy"); v != 1 && len(m.drives) > 0 {
			details := m.describeProblems()
			mu.Lock()
			defer mu.Unlock()
			problem = fmt.Sprintf("%s returned HTTP %d, holdfast_full_redundancy is %v: %s", m.host.Name, code, v, details)
		}
		return nil
	})
	return problem
}

// describeProblems returns the repair backlog and the problems listed in the node's status.
func (m *member) describeProblems() string {
	body, err := callAdminAPI(context.Background(), m.front.HTTPClient(), rootCredentials(), http.MethodGet, m.address(), "status")
	var s operations.Status
	if err == nil {
		err = json.Unmarshal(body, &s)
	}
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d queued for repair, problems: %v", s.Repair.Queued, s.Trouble)
}

// partitionNode drops traffic between m and the other nodes in the selected directions. Clients can
// still reach m.
func (f *fleet) partitionNode(ctx context.Context, m *member, outbound, inbound bool) error {
	m.setCondition(load.Partitioned)
	for _, other := range f.allNodes() {
		if other == m {
			continue
		}
		if outbound {
			if err := f.net.DropTraffic(ctx, m.host, other.host); err != nil {
				return err
			}
		}
		if inbound {
			if err := f.net.DropTraffic(ctx, other.host, m.host); err != nil {
				return err
			}
		}
	}
	return nil
}

// healPartitions removes all network partitions.
func (f *fleet) healPartitions(ctx context.Context) error {
	return f.forEachNode(func(m *member) error { return f.net.Heal(ctx, m.host) })
}

// killAll kills every running node and waits for it to exit.
func (f *fleet) killAll() {
	_ = f.forEachNode(func(m *member) error {
		if m.done != nil {
			if m.isRunning() {
				_ = m.cmd.Process.Kill() // also works on a paused process
			}
			<-m.done
		}
		return nil
	})
}

// dumpGoroutines makes the named node write its goroutine stacks to its log and exit.
func (f *fleet) dumpGoroutines(name string) {
	for _, m := range f.allNodes() {
		if m.host.Name == name {
			fmt.Fprintf(os.Stderr, "%s is slow: see %s\n", name, m.logPath())
			m.signal(syscall.SIGQUIT)
		}
	}
}

// runAdmin runs "holdfast admin" against the first node that responds.
func (f *fleet) runAdmin(ctx context.Context, args ...string) ([]byte, error) {
	var endpoints []string
	for _, m := range f.allNodes() {
		endpoints = append(endpoints, "https://"+m.address())
	}
	return runAdminCommand(ctx, f.binary, strings.Join(endpoints, ","), f.caFile(), args...)
}

// status returns the output of "holdfast admin status".
func (f *fleet) status(ctx context.Context) (*operations.Status, error) {
	out, err := f.runAdmin(ctx, "status", "--json")
	if err != nil {
		return nil, err
	}
	s := &operations.Status{}
	return s, json.Unmarshal(out, s)
}

// waitRebalanced waits until the cluster has stayed fully rebalanced for the duration stableFor,
// and returns the final status.
func (f *fleet) waitRebalanced(ctx context.Context, timeout, stableFor time.Duration) (*operations.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for since := time.Now(); ; {
		s, err := f.status(ctx)
		if err != nil || !f.isRebalanced(s) {
			since = time.Now()
		}
		if err == nil && time.Since(since) > stableFor {
			return s, nil
		}
		if sleep(ctx, 500*time.Millisecond) != nil {
			if err == nil {
				err = fmt.Errorf("cluster is not balanced (full redundancy: %v, problems: %v, status: %+v)", s.Redundancy.Full, s.Trouble, s.Rebalance)
			}
			return nil, fmt.Errorf("rebalancing did not finish within %s: %w", timeout, err)
		}
	}
}

// isRebalanced reports whether the rebalancer has finished scanning and has nothing left to move.
// The status must also list all drives, because a node takes a second to learn about new drives.
func (f *fleet) isRebalanced(status *operations.Status) bool {
	alive := map[string]int{}
	for i := range status.Drives {
		if status.Drives[i].Alive {
			alive[status.Drives[i].NodeName]++
		}
	}
	for _, m := range f.members {
		if alive[m.host.Name] < len(m.drives) {
			return false
		}
	}
	r := &status.Rebalance
	return status.Redundancy.Full && r.Surveyed && r.LeftShards == 0 && r.LeftReplicas == 0
}

// waitFirstReplica waits until the named node has received its first metadata replica.
func (f *fleet) waitFirstReplica(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		s, err := f.status(ctx)
		if err == nil {
			for i := range s.Drives {
				if s.Drives[i].NodeName == name && s.Drives[i].Replicas > 0 {
					return nil
				}
			}
		}
		if sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("%s received no replica within %s: %w", name, startTimeout, err)
		}
	}
}

// waitDrivesRetired waits until the cluster has retired the node's drives and rebuilt their
// contents elsewhere.
func (f *fleet) waitDrivesRetired(ctx context.Context, m *member, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		s, err := f.status(ctx)
		if err == nil && s.Redundancy.Full && !slices.ContainsFunc(s.Drives, func(d operations.DriveStatus) bool {
			return d.NodeName == m.host.Name && d.State != operations.StateRetired
		}) {
			return nil
		}
		if sleep(ctx, 500*time.Millisecond) != nil {
			if err == nil {
				err = fmt.Errorf("cluster has not recovered (full redundancy: %v, problems: %v)", s.Redundancy.Full, s.Trouble)
			}
			return fmt.Errorf("the drives of %s were not retired and rebuilt within %s: %w", m.host.Name, timeout, err)
		}
	}
}

// drainNode drains a node and waits until it is empty.
func (f *fleet) drainNode(ctx context.Context, m *member, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := f.runAdmin(ctx, "node", "drain", m.host.Name, "--wait", "--json")
	return err
}
