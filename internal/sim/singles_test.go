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

// How long a metadata group may keep clients waiting, as they see it.
const (
	// handOver: nobody has to miss the leader.
	handOver = 500 * time.Millisecond
	// elect is for those who know at once that the leader is gone, and miss for those who have to miss it.
	elect, miss = time.Second, 10 * time.Second
	// reopen is how long it may take until a drive is open again.
	reopen = time.Minute
	// briefly is the longest time that a single fault lasts.
	briefly = 15 * time.Second
)

func crashAlone(c *cluster, n *node) bool {
	if len(c.nodes) == 1 {
		return false
	}
	c.note("%s crashes", n.name)
	n.crash()
	c.answers("a crash", n, miss)
	time.Sleep(c.upTo(briefly))
	n.comeBack()
	return true
}

func restartAlone(c *cluster, n *node) bool {
	c.note("%s restarts", n.name)
	if len(c.nodes) > 1 {
		var asked sync.WaitGroup
		defer asked.Wait()
		asked.Go(func() { c.answers("a stop", n, handOver) })
	}
	n.stop()
	n.start()
	return true
}

// others are whom clients ask while a drive of a node is out: its node too, if there is no other.
func (c *cluster) others(n *node) *node {
	if len(c.nodes) == 1 {
		return nil
	}
	return n
}

func driveOut(c *cluster, n *node) bool {
	d, limit := n.drives()[c.rand.IntN(len(n.data))], miss
	if len(c.nodes) == 1 {
		limit = elect
	}
	began, replicas := time.Now(), c.replicasOn(n, d)
	c.note("%s of %s answers I/O errors", filepath.Base(d), n.name)
	n.life.disk.set(d, &state{err: syscall.EIO})
	c.answers("an I/O error", c.others(n), limit)
	time.Sleep(c.upTo(briefly))
	// One may move for balance's sake, and a group that is without a leader just now does not tell its members.
	if now := c.replicasOn(n, d); now < replicas/2 && time.Since(began) < c.repair {
		c.t.Errorf("%s had %d metadata replicas, and %d after %s: they were moved although it may come back", d, replicas, now, time.Since(began))
	}
	c.note("%s restarts", n.name)
	n.stop()
	n.start()
	return true
}

// replicasOn is how many metadata groups have a member on a drive.
func (c *cluster) replicasOn(n *node, path string) int {
	for _, d := range c.status().Drives {
		if (len(c.nodes) == 1 || d.NodeName == n.name) && filepath.Base(d.Path) == filepath.Base(path) { // others may know the path of an earlier life
			return d.Replicas
		}
	}
	return 0
}

// corruptLogs damages the raft logs of two drives. They have to be rebuilt one after the other.
func corruptLogs(c *cluster, n *node) bool {
	if len(c.nodes) <= 4 && c.rand.IntN(2) == 0 { // who leads after n knows nothing of what n has allowed
		c.haveLead(n)
	}
	if !c.corrupt(n, 0, raftByte) {
		return false
	}
	c.startScrub()
	time.Sleep(c.upTo(time.Second)) // the first may be on its way out
	if other := c.nodes[c.rand.IntN(len(c.nodes))]; other != n || len(n.data) > 1 {
		c.corrupt(other, len(other.data)-1, raftByte)
	}
	c.scrub()
	return true
}

// haveLead has a node lead all groups, for a minute at least.
func (c *cluster) haveLead(n *node) {
	for _, other := range c.nodes {
		if other != n {
			other.stop()
			other.start()
			c.awaitGroups()
		}
	}
}

// corruptBesideFull damages a drive while another of the same node has no room. That one is opened again when it has.
func corruptBesideFull(c *cluster, n *node) bool {
	if len(n.data) == 1 || !c.corrupt(n, 0, raftByte) {
		return false
	}
	full := n.drives()[1]
	c.note("%s of %s is full", filepath.Base(full), n.name)
	n.life.disk.set(full, &state{full: true})
	c.answers("a disk was full", c.others(n), miss)
	c.startScrub()
	time.Sleep(c.upTo(briefly))
	c.note("%s of %s has room", filepath.Base(full), n.name)
	n.life.disk.set(full, nil)
	c.scrub()
	return true
}

// corruptBesideDead damages all tables of a drive while another drive, or another node, does not come back.
func corruptBesideDead(c *cluster, n *node) bool {
	if len(tables(n.drives()[0])) == 0 {
		return false
	}
	dead := c.nodes[c.rand.IntN(len(c.nodes))]
	switch {
	case len(c.nodes) == 1:
		c.note("%s of %s is dead", n.data[1], n.name)
		n.life.disk.set(n.drives()[1], &state{err: syscall.EIO})
		dead = nil
	case dead == n:
		return false
	default:
		c.note("%s is dead", dead.name)
		dead.crash()
	}
	c.answers("a death", dead, miss)
	c.spoilTables(n)
	c.startScrub()
	time.Sleep(c.upTo(briefly))
	c.answers("damage beside a dead drive", dead, reopen)
	if dead == nil {
		n.stop()
		dead = n
	}
	dead.comeBack()
	return true
}

// spoilTables damages all tables of a node's first drive.
func (c *cluster) spoilTables(n *node) {
	c.spoiled = true
	c.note("all tables of %s of %s are damaged", n.data[0], n.name)
	for _, path := range tables(n.drives()[0]) {
		if err := spoil(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // Badger has merged it meanwhile
			c.t.Error(err)
		}
	}
}

func (c *cluster) startScrub() {
	if s := c.anyServer(); s != nil {
		_, _ = s.Operator.StartScrub(c.t.Context(), false) // if one runs already, it is asked for again
	}
}

// scrub waits until the damage is found and healed.
func (c *cluster) scrub() {
	if !c.await(settleLimit, func() bool {
		c.startScrub()
		return !c.wound.open()
	}) {
		c.t.Errorf("not healed after %s: %s", settleLimit, c.lacks())
	}
}

// tablesMetByReads damages all tables of a drive, and leaves it to clients to find that. It costs no replica its place in a group.
func tablesMetByReads(c *cluster, n *node) bool {
	if len(c.nodes) != 3 { // more take long to restart
		return false
	}
	c.note("%s restarts", n.name) // so that its state is in tables, and none of it in memory
	n.stop()
	n.start()
	if c.awaitGroups() == nil {
		return true
	}
	c.haveLead(n) // leaders answer reads
	heard, end := c.overhear(`msg="a metadata replica was rebuilt".* group=(\d+)`)
	defer end()
	c.spoilTables(n)
	c.answers("damaged tables", n, miss)
	c.startScrub() // for tables that no read has met
	time.Sleep(miss)
	if c.awaitGroups(); len(heard()) > 0 {
		c.t.Errorf("damaged tables have cost %d groups a member", len(heard()))
	}
	return true
}
