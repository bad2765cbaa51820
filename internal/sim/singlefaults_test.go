//go:build integration

package sim

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// Limits on how long a metadata group may be unavailable to clients.
const (
	// transferLimit applies to a planned leadership transfer, which needs no failure detection.
	transferLimit = 500 * time.Millisecond
	// electionLimit applies if the leader's failure is known immediately, and failoverLimit if it
	// must be detected by a timeout.
	electionLimit, failoverLimit = time.Second, 10 * time.Second
	// reopenLimit is how long it may take to reopen a drive.
	reopenLimit = time.Minute
	// maxFaultDuration is the maximum duration of a single fault.
	maxFaultDuration = 15 * time.Second
)

func crashAlone(c *cluster, n *node) bool {
	if len(c.nodes) == 1 {
		return false
	}
	c.logEvent("%s crashes", n.name)
	n.crash()
	c.probeGroups("a crash", n, failoverLimit)
	time.Sleep(c.randomDuration(maxFaultDuration))
	n.startIfDown()
	return true
}

func restartAlone(c *cluster, n *node) bool {
	c.logEvent("%s restarts", n.name)
	if len(c.nodes) > 1 {
		var asked sync.WaitGroup
		defer asked.Wait()
		asked.Go(func() { c.probeGroups("a stop", n, transferLimit) })
	}
	n.stop()
	n.start()
	return true
}

// nodeToAvoid returns the node that clients should not use while one of n's drives has failed. It
// returns n, or nil if n is the only node.
func (c *cluster) nodeToAvoid(n *node) *node {
	if len(c.nodes) == 1 {
		return nil
	}
	return n
}

func failDrive(c *cluster, n *node) bool {
	d, limit := n.drives()[c.rand.IntN(len(n.data))], failoverLimit
	if len(c.nodes) == 1 {
		limit = electionLimit
	}
	began, replicas := time.Now(), c.replicasOn(n, d)
	c.logEvent("%s of %s returns I/O errors", filepath.Base(d), n.name)
	n.proc.disk.setFault(d, &driveFault{err: syscall.EIO})
	c.probeGroups("an I/O error", c.nodeToAvoid(n), limit)
	time.Sleep(c.randomDuration(maxFaultDuration))
	// Allow some slack: rebalancing may move a replica, and a leaderless group does not report its
	// members.
	if now := c.replicasOn(n, d); now < replicas/2 && time.Since(began) < c.repairAfter {
		c.t.Errorf("%s had %d metadata replicas, and %d after %s: they were moved although it may come back", d, replicas, now, time.Since(began))
	}
	c.logEvent("%s of %s works again", filepath.Base(d), n.name)
	n.proc.disk.setFault(d, nil)
	return true
}

// replicasOn returns the number of metadata groups with a member on a drive.
func (c *cluster) replicasOn(n *node, path string) int {
	for _, d := range c.status().Drives {
		// other nodes may still have the path from before a restart
		if (len(c.nodes) == 1 || d.NodeName == n.name) && filepath.Base(d.Path) == filepath.Base(path) {
			return d.Replicas
		}
	}
	return 0
}

// corruptLogs corrupts the Raft logs of two drives, which must then be rebuilt one at a time.
func corruptLogs(c *cluster, n *node) bool {
	if len(c.nodes) <= 4 && c.rand.IntN(2) == 0 { // n's successors will not know which rebuilds n has approved
		c.moveLeadersTo(n)
	}
	if !c.corruptDrive(n, 0, randomRaftLogByte) {
		return false
	}
	c.startScrub()
	time.Sleep(c.randomDuration(time.Second)) // the first drive may be going offline by now
	if other := c.nodes[c.rand.IntN(len(c.nodes))]; other != n || len(n.data) > 1 {
		c.corruptDrive(other, len(other.data)-1, randomRaftLogByte)
	}
	c.scrubUntilRepaired()
	return true
}

// moveLeadersTo makes n the leader of all groups for at least a minute, by restarting the other
// nodes.
func (c *cluster) moveLeadersTo(n *node) {
	for _, other := range c.nodes {
		if other != n {
			other.stop()
			other.start()
			c.awaitGroups()
		}
	}
}

// corruptWithFullDrive corrupts one drive while another on the same node is full. The full drive
// must be reopened once it has free space.
func corruptWithFullDrive(c *cluster, n *node) bool {
	if len(n.data) == 1 || !c.corruptDrive(n, 0, randomRaftLogByte) {
		return false
	}
	full := n.drives()[1]
	c.logEvent("%s of %s is full", filepath.Base(full), n.name)
	n.proc.disk.setFault(full, &driveFault{full: true})
	c.probeGroups("a disk was full", c.nodeToAvoid(n), failoverLimit)
	c.startScrub()
	time.Sleep(c.randomDuration(maxFaultDuration))
	c.logEvent("%s of %s has free space again", filepath.Base(full), n.name)
	n.proc.disk.setFault(full, nil)
	c.scrubUntilRepaired()
	return true
}

// corruptWithDeadDrive corrupts all tables of a drive while another drive or node stays down.
func corruptWithDeadDrive(c *cluster, n *node) bool {
	if len(tableFiles(n.drives()[0])) == 0 {
		return false
	}
	dead := c.nodes[c.rand.IntN(len(c.nodes))]
	switch {
	case len(c.nodes) == 1:
		c.logEvent("%s of %s is dead", n.data[1], n.name)
		n.proc.disk.setFault(n.drives()[1], &driveFault{err: syscall.EIO})
		dead = nil
	case dead == n:
		return false
	default:
		c.logEvent("%s is dead", dead.name)
		dead.crash()
	}
	c.probeGroups("a drive or node failure", dead, failoverLimit)
	c.corruptTables(n)
	c.startScrub()
	time.Sleep(c.randomDuration(maxFaultDuration))
	c.probeGroups("corruption while another drive is down", dead, reopenLimit)
	if dead == nil {
		n.stop()
		dead = n
	}
	dead.startIfDown()
	return true
}

// corruptTables corrupts all tables of a node's first drive.
func (c *cluster) corruptTables(n *node) {
	c.everCorrupted = true
	c.auditor.exemptCorrupted(n, n.drives()[0])
	c.logEvent("all tables of %s of %s are damaged", n.data[0], n.name)
	for _, path := range tableFiles(n.drives()[0]) {
		// Badger may have compacted the table away
		if err := corruptTable(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			c.t.Error(err)
		}
	}
}

func (c *cluster) startScrub() {
	if s := c.anyServer(); s != nil {
		_, _ = s.Operator.StartScrub(c.t.Context(), false) // fails if a scrub is running; the caller retries
	}
}

// scrubUntilRepaired scrubs until the corruption has been found and repaired.
func (c *cluster) scrubUntilRepaired() {
	if !c.await(recoveryTimeout, func() bool {
		c.startScrub()
		return !c.corruption.isPresent()
	}) {
		c.t.Errorf("not healed after %s: %s", recoveryTimeout, c.describeProblems())
	}
}

// corruptTablesUnderReads corrupts all tables of a drive and lets client reads detect it. No
// replica may be removed from its group as a result.
func corruptTablesUnderReads(c *cluster, n *node) bool {
	if len(c.nodes) != 3 { // larger clusters take too long to restart
		return false
	}
	c.logEvent("%s restarts", n.name) // flushes its state from memory to tables
	n.stop()
	n.start()
	if c.awaitGroups() == nil {
		return true
	}
	c.moveLeadersTo(n) // only leaders serve reads
	heard, end := c.watchLogs(`msg="a metadata replica was rebuilt".* group=(\d+)`)
	defer end()
	c.corruptTables(n)
	c.probeGroups("damaged tables", n, failoverLimit)
	c.startScrub() // finds the tables that no read touched
	time.Sleep(failoverLimit)
	if c.awaitGroups(); len(heard()) > 0 {
		c.t.Errorf("corrupt tables caused %d groups to replace a member", len(heard()))
	}
	return true
}
