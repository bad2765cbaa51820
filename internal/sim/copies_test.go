//go:build integration

package sim

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/object"
)

// runWithBackup runs test on a cluster of three nodes. The second cluster is a cold backup of the
// first, at other addresses of the same network. Its nodes have not been started.
func runWithBackup(t *testing.T, test func(c, backup *cluster)) {
	t.Parallel()
	dir, h := vfstest.MemoryDir(t), &history{}
	defer h.startWatchdog(*firstSeed)()
	defer h.report(t, *firstSeed, time.Now())
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, *firstSeed, dir, h)
		defer c.shutdown()
		c.nodes, c.nodesCreated, c.repairAfter = nil, 0, time.Hour
		c.addNodes(3, 1)
		c.formCluster()
		c.runLoadFor(3 * time.Second)
		c.shutdown()
		backup := &cluster{t: t, rand: c.rand, dir: filepath.Join(dir, "backup"), startTime: c.startTime, history: h, net: c.net,
			nodesCreated: 100, secret: c.secret, root: c.root, repairAfter: time.Hour}
		defer backup.shutdown()
		for _, n := range c.nodes {
			if err := copyTree(n.home, backup.addNodeIn("", 1).home); err != nil {
				t.Fatal(err)
			}
		}
		c.restartAndAwait(c.nodes...)
		test(c, backup)
	})
}

func (c *cluster) runLoadFor(d time.Duration) {
	defer c.startLoad()()
	time.Sleep(d)
}

// restartAndAwait crashes the nodes if they are running, starts them, and waits until they are ready.
func (c *cluster) restartAndAwait(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		n.crash()
	}
	for _, n := range nodes {
		n.start()
	}
	c.awaitReadyNodes(nodes...)
}

func (c *cluster) awaitReadyNodes(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		if !c.await(startTimeout, func() bool { return n.readyServer() != nil }) {
			c.t.Fatalf("%s is not ready: %s", n.name, c.describeProblems())
		}
	}
}

// startJoining starts n with a --join list that contains only n and the given nodes.
func (n *node) startJoining(join ...*node) {
	all := n.c.nodes
	n.c.nodes = append([]*node{n}, join...)
	n.start()
	n.c.nodes = all
}

// checkOnlyOwnNodes checks that each running node reaches exactly the running nodes of c.
func (c *cluster) checkOnlyOwnNodes() {
	c.t.Helper()
	running := c.runningNodes()
	var want, got []string
	for _, n := range running {
		want = append(want, n.ip+":9001")
	}
	slices.Sort(want)
	for _, n := range running {
		if !c.await(15*time.Second, func() bool {
			got = nil
			for _, peer := range c.statusFrom(n.readyServer()).Nodes {
				if peer.Alive {
					got = append(got, peer.Peer)
				}
			}
			slices.Sort(got)
			return slices.Equal(got, want)
		}) {
			c.t.Fatalf("%s reaches %v, want %v", n.name, got, want)
		}
	}
}

// reportsCopyAt reports whether the status lists a rejected copy whose address contains ip.
func (c *cluster) reportsCopyAt(ip string) bool {
	return slices.ContainsFunc(c.status().Problems, func(p health.Problem) bool {
		return p.Code == health.CopyRejected && strings.Contains(p.Message, ip)
	})
}

func (c *cluster) awaitCopyReport(ip string) {
	c.t.Helper()
	if !c.await(startTimeout, func() bool { return c.reportsCopyAt(ip) }) {
		c.t.Fatalf("the status does not report the copy at %s: %v", ip, c.status().Problems)
	}
}

// setIsolated cuts or restores all links of the host at ip to the nodes.
func (c *cluster) setIsolated(ip string, nodes []*node, cut bool) {
	for _, n := range nodes {
		c.net.SetLinkCut(ip, n.ip, cut)
		c.net.SetLinkCut(n.ip, ip, cut)
	}
}

func TestRestoreDrillIsIndependentOfProduction(t *testing.T) {
	runWithBackup(t, func(c, drill *cluster) {
		c.nodes[0].stop() // the original of one copy is offline
		drill.restartAndAwait(drill.nodes[:2]...)
		drill.checkOnlyOwnNodes()
		c.awaitCopyReport(drill.nodes[0].ip)
		c.restartAndAwait(c.nodes...)
		drill.restartAndAwait(drill.addNodeIn("", 1), drill.addNodeIn("", 0))
		for key := range c.ledger.keys {
			if _, err := drill.engine(0).Delete(c.t.Context(), object.DeleteRequest{Bucket: bucket, Key: key}); err != nil {
				c.t.Fatal(err)
			}
		}
		c.runLoadFor(3 * time.Second)
		drill.checkOnlyOwnNodes()

		// A new node of the drill gets the former address of a node, so gossip spans both clusters.
		moved, heir := c.nodes[2], drill.addNodeIn("", 0)
		moved.crash()
		heir.ip, moved.ip = moved.ip, "10.0.1.3"
		drill.restartAndAwait(heir, drill.nodes[2])
		time.Sleep(10 * time.Second)
		c.restartAndAwait(moved)
		c.checkOnlyOwnNodes()
		drill.checkOnlyOwnNodes()
		drill.shutdown()
		c.verify()
	})
}

func TestClonedNodeNeverReplacesRunningOriginal(t *testing.T) {
	runWithBackup(t, func(c, backup *cluster) {
		clone := backup.nodes[2]
		clone.startJoining(c.nodes...)
		c.awaitCopyReport(clone.ip)
		c.runLoadFor(3 * time.Second)
		c.nodes[2].stop()
		c.restartAndAwait(c.nodes[:2]...) // no process that rejected the clone remains
		time.Sleep(5 * time.Second)
		c.checkOnlyOwnNodes()
		c.restartAndAwait(c.nodes[2])
		if clone.readyServer() != nil {
			c.t.Error("the clone is ready")
		}
		c.verify()
	})
}

func TestHungProcessIsRejectedAfterItsNodeMoved(t *testing.T) {
	runWithBackup(t, func(c, backup *cluster) {
		hung, moved := c.nodes[2], c.addNodeIn("", 1)
		c.nodes, backup.nodes = slices.Delete(c.nodes, 2, 3), nil
		defer hung.stop()
		c.setIsolated(hung.ip, c.nodes, true)
		synctest.Wait()
		if err := copyTree(hung.home, moved.home); err != nil {
			c.t.Fatal(err)
		}
		c.restartAndAwait(moved)
		c.setIsolated(hung.ip, c.nodes, false)
		c.awaitCopyReport(hung.ip)
		c.runLoadFor(3 * time.Second)
		c.checkOnlyOwnNodes()
		hung.stop()
		c.verify()
	})
}

func TestAddressChangesAreNotRejected(t *testing.T) {
	runWithBackup(t, func(c, _ *cluster) {
		x, y, z := c.nodes[0], c.nodes[1], c.nodes[2]
		check := func() {
			c.t.Helper()
			c.awaitReadyNodes(c.nodes...)
			c.checkOnlyOwnNodes()
			if c.reportsCopyAt("") {
				c.t.Fatalf("a node was rejected: %v", c.status().Problems)
			}
		}
		old := x.ip
		x.ip = "10.0.1.1"
		c.setIsolated(old, c.nodes, true) // probes of the old address time out
		c.restartAndAwait(x)
		check()

		x.crash()
		x.startJoining(&node{ip: old}) // no --join list connects x to the others
		check()

		y.ip, z.ip = z.ip, y.ip
		c.restartAndAwait(y, z)
		check()

		c.shutdown()
		x.ip, y.ip, z.ip = "10.0.2.1", x.ip, "10.0.2.3"
		x.startJoining(y)
		y.startJoining(z)
		z.startJoining(y)
		check()
		c.verify()
	})
}
