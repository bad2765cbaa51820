//go:build integration

package sim

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"holdfast/api/admin"
	"holdfast/object"
	"holdfast/scripts/faults/links"
	"holdfast/server"
)

var allLinks = flag.Bool("all-links", false, "run every case of TestReadyNodesServeWithBrokenLinks; default: those in defaultLinkCases")

// defaultLinkCases lists the cases that run without -all-links: one for each way of handling a
// fault, and a drain.
var defaultLinkCases = [...]string{"3/one-way", "3/firewall", "4/mtu", "3/flapping/drain"}

// TestReadyNodesServeWithBrokenLinks runs a links.Trial for each fault, on three and on four nodes.
// A drain needs somewhere to move the data, so those cases first add a node. The seed selects the
// affected nodes.
func TestReadyNodesServeWithBrokenLinks(t *testing.T) {
	for _, nodes := range []int{3, 4} {
		for fault, faultName := range links.Names() {
			for _, suffix := range []string{"", "/drain"} {
				if name := fmt.Sprint(nodes, "/", faultName, suffix); *allLinks || slices.Contains(defaultLinkCases[:], name) {
					t.Run(name, func(t *testing.T) {
						runScenario(t, nodes, 1, func(c *cluster) { c.runLinkTrial(fault, suffix != "") })
					})
				}
			}
		}
	}
}

// runLinkTrial runs the trial for the fault with the given index, under the usual load and audit.
func (c *cluster) runLinkTrial(fault int, drain bool) {
	c.repairAfter = 15 * time.Second // shorter than the fault
	c.formCluster()
	if !c.await(startTimeout, c.isHealthy) {
		c.t.Fatalf("the new cluster is not healthy: %s", c.describeProblems())
	}
	trial := &links.Trial{Network: filteredNetwork{c}, Deadline: links.Deadline, Missed: fmt.Errorf}
	affected := c.nodeByNameOrRandom(c.status().Groups[0].LeaderNode)
	if drain {
		old, fresh := affected, c.addNodeIn("", 1)
		fresh.start()
		c.awaitReadyNodes(fresh)
		c.leaving, trial.Leaving = old, old.name
		trial.StartDrain = func(ctx context.Context) error {
			_, err := fresh.readyServer().Operator.DrainNode(ctx, old.name)
			return err
		}
		affected = []*node{old, fresh}[(int(c.seed)+fault)%2]
	}
	for _, n := range c.nodes {
		trial.Nodes = append(trial.Nodes, nodeClient{n, make(chan struct{}, 1)})
	}
	trial.Fault = c.linkFaults(affected)[fault]
	c.logEvent("the trial starts: %s %v", trial.Fault.Name, trial.Fault.Rules)
	stopAudit := c.startAudit()
	defer stopAudit()
	stopLoad := c.startLoad()
	result, err := trial.Run(c.t.Context())
	stopLoad()
	c.t.Log(result)
	c.must(err)
	c.finishReplacement()
	c.awaitRecovery()
	stopAudit()
	c.verify()
}

// linkFaults returns the faults that affect n, or its link to a random peer.
func (c *cluster) linkFaults(n *node) []links.Fault {
	var names []string
	for _, o := range c.nodes {
		names = append(names, o.name)
	}
	peer := (slices.Index(c.nodes, n) + 1 + c.rand.IntN(len(names)-1)) % len(names)
	return links.Faults(names, n.name, names[peer])
}

// injectLinkFault starts a random fault on the links of n. The returned function ends it.
func (c *cluster) injectLinkFault(n *node) (end func()) {
	all := c.linkFaults(n)
	f := all[c.rand.IntN(len(all))]
	c.logEvent("the links of %s break: %s %v", n.name, f.Name, f.Rules)
	repair, err := f.Inject(c.t.Context(), filteredNetwork{c})
	c.must(err)
	return func() {
		c.logEvent("the links of %s work again", n.name)
		c.must(repair())
	}
}

func breakLink(c *cluster, n *node) bool {
	if len(c.nodes) == 1 {
		return false
	}
	c.schedule(c.downTime(), c.injectLinkFault(n))
	return true
}

func breakLinkAlone(c *cluster, n *node) bool {
	if len(c.nodes) == 1 {
		return false
	}
	defer c.injectLinkFault(n)()
	c.probeGroups("a link broke", n, failoverLimit)
	time.Sleep(c.randomDuration(maxFaultDuration))
	return true
}

// filteredNetwork implements links.Network.
type filteredNetwork struct{ c *cluster }

func (f filteredNetwork) Break(_ context.Context, rules []links.Rule) error {
	f.set(rules, true)
	return nil
}

func (f filteredNetwork) Repair(_ context.Context, rules []links.Rule) error {
	f.set(rules, false)
	return nil
}

func (f filteredNetwork) set(rules []links.Rule, enabled bool) {
	filters := map[links.Drop]Filter{
		links.All: DropAll, links.Connections: DropConnections, links.LargePackets: DropLargePackets, links.UDP: DropUDP, links.Random: DropRandom,
	}
	addresses := map[string]string{}
	f.c.mu.Lock()
	for _, n := range f.c.nodes {
		addresses[n.name] = n.ip
	}
	f.c.mu.Unlock()
	for _, r := range rules {
		f.c.net.SetFilter(addresses[r.From], addresses[r.To], filters[r.Drop], enabled)
	}
}

// nodeClient implements links.Node for a node that keeps running.
type nodeClient struct {
	*node
	// checking serializes the readiness checks. The server would do that with a mutex, and waiting
	// for a mutex stops the simulated clock.
	checking chan struct{}
}

func (n nodeClient) Name() string { return n.name }

func (n nodeClient) CheckReady(ctx context.Context) error {
	n.checking <- struct{}{}
	defer func() { <-n.checking }()
	return n.Send(ctx, admin.Message{Method: http.MethodGet, Path: server.OperationsPrefix + "ready"}, &server.Readiness{})
}

func (n nodeClient) Status(ctx context.Context) (*links.Status, error) {
	s := &links.Status{}
	return s, n.Send(ctx, admin.Message{Method: http.MethodGet, Path: "/-/admin/v1/status"}, s)
}

func (n nodeClient) Put(ctx context.Context, key string, body []byte) error {
	_, err := n.readyServer().Engine.Put(ctx, object.PutRequest{Bucket: bucket, Key: key, Body: bytes.NewReader(body), Size: int64(len(body))})
	return err
}

func (n nodeClient) Get(ctx context.Context, key string) ([]byte, error) {
	r, err := n.readyServer().Engine.Get(ctx, object.GetRequest{Bucket: bucket, Key: key})
	if err != nil {
		return nil, err
	}
	defer r.Close()
	var body bytes.Buffer
	_, err = r.WriteTo(ctx, &body)
	return body.Bytes(), err
}

func (n nodeClient) List(ctx context.Context) error {
	_, err := n.readyServer().Engine.List(ctx, object.ListRequest{Bucket: bucket, Limit: 1})
	return err
}
