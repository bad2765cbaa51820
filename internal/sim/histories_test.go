//go:build integration

package sim

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/health"
	"holdfast/object"
)

var historySeeds = flag.Uint64("history-seeds", 3, "number of seeds of TestHistoriesNeverMix")

const (
	// historyFaults is the number of faults per seed.
	historyFaults = 4
	// seedsPerShape is the number of consecutive seeds with one shape, so that a short run ages only
	// one cluster.
	seedsPerShape = 4
	// headStart is how long a part of the cluster runs without the rest. It is enough to open the
	// drives and elect leaders.
	headStart = 8 * time.Second
)

// TestHistoriesNeverMix rolls back random drives of an aged cluster, starts clones, abandons drives
// and brings them back. An operator revives the groups whenever they cannot elect leaders. See
// historyoracle_test.go for the checks.
func TestHistoriesNeverMix(t *testing.T) {
	templates := []*agedTemplate{
		newAgedTemplate(t, 3, 1, 0), newAgedTemplate(t, 1, 4, 0), newAgedTemplate(t, 1, 3, 1), newAgedTemplate(t, 3, 2, 0), newAgedTemplate(t, 4, 1, 0),
	}
	for seed := *firstSeed; seed < *firstSeed+*historySeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			templates[seed/seedsPerShape%uint64(len(templates))].runSeed(t, seed, func(c *cluster) { newHistoryRun(c).run() })
		})
	}
}

// historyRun is the state of one seed of TestHistoriesNeverMix.
type historyRun struct {
	*cluster
	slots     []*slot
	snapshots []snapshot
	objects   []*trackedObject
	inspector *auditor
	revivals  int
	// lossyFaults counts the faults that may have lost changes. healthy is set if there has been none
	// since the cluster last had full redundancy.
	lossyFaults int
	healthy     bool
}

// slot is the place of a drive in a node.
type slot struct {
	node *node
	name string
	// absent is set while the drive is disconnected. mayPrevail is set if its history may then take
	// precedence over the history of the running drives.
	absent, mayPrevail bool
}

func (s *slot) path() string   { return filepath.Join(s.node.home, s.name) }
func (s *slot) String() string { return s.node.name + "/" + s.name }

func isAbsent(s *slot) bool { return s.absent }

// snapshot is a copy of all drives at one instant.
type snapshot struct {
	paths       map[*slot]string
	lossyFaults int // -1 unless the cluster was healthy
}

func newHistoryRun(c *cluster) *historyRun {
	r := &historyRun{cluster: c, inspector: newAuditor(c), healthy: true}
	for _, n := range c.nodes {
		for _, name := range n.data {
			r.slots = append(r.slots, &slot{node: n, name: name})
		}
	}
	return r
}

func (r *historyRun) run() {
	r.takeSnapshot()
	if r.rand.IntN(4) == 0 {
		r.rollBackAfterPowerCut()
	}
	for range historyFaults {
		r.writeObjects(mustServe)
		if r.rand.IntN(2) == 0 {
			r.takeSnapshot()
			r.writeObjects(mustServe)
		}
		switch choice, complete := r.rand.IntN(10), r.isComplete(); {
		case choice < 1 && complete && len(r.nodes) > 1:
			r.runClone()
		case choice < 5 && complete || choice < 2:
			r.rollBack()
		case choice < 4:
			r.connectOnly(r.slots)
		default:
			r.connectOnly(r.chooseSurvivors())
		}
		r.restoreService()
		r.checkObjects()
		if r.healthy || r.isComplete() && r.rand.IntN(3) == 0 {
			r.restoreRedundancy()
		}
	}
	r.writeObjects(mustServe)
	if !r.isComplete() {
		r.connectOnly(r.slots)
		r.restoreService()
	}
	r.restoreRedundancy()
	r.verify()
}

func (r *historyRun) isComplete() bool { return !slices.ContainsFunc(r.slots, isAbsent) }

func (r *historyRun) copyDrives() map[*slot]string {
	paths, dir := map[*slot]string{}, r.newDir()
	synctest.Wait() // nothing writes from here until this goroutine blocks
	for _, s := range r.slots {
		paths[s] = filepath.Join(dir, s.String())
		r.must(copyTree(s.path(), paths[s]))
	}
	return paths
}

func (r *historyRun) takeSnapshot() snapshot {
	s := snapshot{r.copyDrives(), -1}
	if r.healthy {
		s.lossyFaults = r.lossyFaults
	}
	r.logEvent("snapshot %d is taken", len(r.snapshots))
	r.snapshots = append(r.snapshots, s)
	return s
}

// randomSubset returns between one and limit of the items.
func randomSubset[T any](c *cluster, items []T, limit int) (chosen []T) {
	for _, i := range c.rand.Perm(len(items))[:1+c.rand.IntN(limit)] {
		chosen = append(chosen, items[i])
	}
	return chosen
}

// halt stops or crashes a node, if it is running.
func (r *historyRun) halt(n *node) {
	switch {
	case !n.isRunning():
	case r.rand.IntN(2) == 0:
		r.logEvent("%s stops", n.name)
		n.stop()
	default:
		r.logEvent("%s crashes", n.name)
		n.crash()
	}
}

// startNodes starts the stopped nodes of the given drives, with all their drives that are not absent.
func (r *historyRun) startNodes(slots []*slot) {
	for _, s := range slots {
		if n := s.node; !s.absent && !n.isRunning() {
			n.data = nil
			for _, other := range r.slots {
				if other.node == n && !other.absent {
					n.data = append(n.data, other.name)
				}
			}
			n.startIfDown()
		}
	}
}

// rollBack replaces random drives with their copies from one snapshot, or from different snapshots.
// The other nodes either keep running, or start after the restored nodes have accepted writes.
func (r *historyRun) rollBack() {
	present := slices.DeleteFunc(slices.Clone(r.slots), isAbsent)
	chosen, startFirst := randomSubset(r.cluster, present, len(present)), len(r.nodes) > 1 && r.rand.IntN(2) == 0
	// The chosen drives stop first. Otherwise a change could depend on them while another node is down.
	for _, s := range slices.Concat(chosen, present) {
		if startFirst || slices.Contains(chosen, s) {
			r.halt(s.node)
		}
	}
	older, mixed := len(r.snapshots), r.rand.IntN(2) == 0
	before, restored := r.takeSnapshot(), map[*slot]string{}
	from := r.rand.IntN(older)
	for _, s := range chosen {
		if mixed {
			from = r.rand.IntN(older)
		}
		r.logEvent("%s is rolled back to snapshot %d", s, from)
		restored[s] = r.snapshots[from].paths[s]
		r.must(errors.Join(os.RemoveAll(s.path()), copyTree(restored[s], s.path())))
	}
	// Every shape tolerates the loss of one data drive.
	if len(chosen) > 1 || strings.HasPrefix(chosen[0].name, metadataDrivePrefix) || r.snapshots[from].lossyFaults != r.lossyFaults {
		r.allowLostChanges()
		r.releaseDestroyed(before.paths, restored)
	}
	for _, s := range r.slots {
		s.mayPrevail = s.absent
	}
	if startFirst {
		r.startNodes(chosen)
		time.Sleep(headStart)
		if r.revivals == 0 {
			r.writeObjects(mustServe)
		} else { // the other nodes may have a later recovery
			r.writeObjects(mustKeep)
		}
	}
	r.startNodes(present)
}

// rollBackAfterPowerCut crashes all nodes immediately after a write, and rolls back one data drive.
func (r *historyRun) rollBackAfterPowerCut() {
	r.writeBatch(mustServe)
	for _, n := range r.nodes {
		n.crash()
	}
	data := slices.DeleteFunc(slices.Clone(r.slots), func(s *slot) bool { return strings.HasPrefix(s.name, metadataDrivePrefix) })
	s := data[r.rand.IntN(len(data))]
	r.logEvent("all nodes crash, and %s is rolled back to snapshot 0", s)
	r.must(errors.Join(os.RemoveAll(s.path()), copyTree(r.snapshots[0].paths[s], s.path())))
	r.startNodes(r.slots)
	r.restoreService()
	r.checkObjects()
	r.restoreRedundancy()
}

// Only the restored node and the late one may have the last writes, which exceeds the tolerance.
func TestRestoredVoterReportsElectionWithoutLateNode(t *testing.T) {
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprint("late=", late), func(t *testing.T) {
			runScenario(t, 3, 1, func(c *cluster) {
				c.repairAfter = time.Hour
				c.formCluster()
				r := newHistoryRun(c)
				r.writeObjects(mustServe)
				old, restored := r.takeSnapshot(), r.slots[0]
				c.runLoadFor(time.Second)
				time.Sleep(35 * time.Second) // until the drives have new tokens
				r.writeBatch(mustServe)
				for _, n := range r.nodes {
					n.crash()
				}
				r.must(errors.Join(os.RemoveAll(restored.path()), copyTree(old.paths[restored], restored.path())))
				if r.startNodes(r.slots[:2]); late {
					c.awaitReadyNodes(r.nodes[:2]...)
				}
				r.startNodes(r.slots)
				c.awaitReadyNodes(r.nodes...)
				if s := c.status(); s.Problems.Has(health.MetadataRecovered, "") != late {
					t.Errorf("%d objects are not served, and the status reports %v", len(r.readObjects()), s.Problems)
				}
			})
		})
	}
}

// chooseSurvivors returns some but not all drives of a single server, or the drives of some but not
// all nodes. They can include drives that were abandoned earlier.
func (r *historyRun) chooseSurvivors() []*slot {
	if len(r.nodes) == 1 {
		data, _ := r.nodes[0].drivesByRole()
		chosen := randomSubset(r.cluster, r.slots, len(r.slots)-1)
		if len(chosen) == 1 && strings.HasPrefix(chosen[0].name, metadataDrivePrefix) { // a server needs a data drive
			return r.slots[:len(data)]
		}
		return chosen
	}
	nodes := randomSubset(r.cluster, r.nodes, len(r.nodes)-1)
	return slices.DeleteFunc(slices.Clone(r.slots), func(s *slot) bool { return !slices.Contains(nodes, s.node) })
}

// connectOnly disconnects all other drives, and brings back the given drives that are absent. Nodes
// that return may first accept writes behind a partition.
func (r *historyRun) connectOnly(slots []*slot) {
	r.logEvent("the cluster continues with %v", slots)
	var returning []*slot
	for _, s := range r.slots {
		if absent := !slices.Contains(slots, s); absent != s.absent {
			if absent || s.mayPrevail {
				r.allowLostChanges()
			}
			if s.absent, s.mayPrevail = absent, absent && r.lossyFaults > 0; !absent {
				returning = append(returning, s)
			}
			r.halt(s.node)
		}
	}
	if running := r.runningNodes(); len(returning) > 0 && len(running) > 0 && r.rand.IntN(2) == 0 {
		cut := func(cut bool) {
			r.logEvent("%v are cut off: %v", returning, cut)
			for _, s := range returning {
				r.setIsolated(s.node.ip, running, cut)
			}
		}
		cut(true)
		r.startNodes(returning)
		time.Sleep(2 * headStart)
		r.writeObjects(mustKeep)
		cut(false)
		time.Sleep(noticeTime) // gossip has to find the other side
	}
	r.startNodes(slots)
}

func (c *cluster) runningNodes() []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return !n.isRunning() })
}

// runClone starts copies of random nodes at other addresses, and deletes all objects through them.
// The --join list of the copies contains either the copies or the original nodes.
func (r *historyRun) runClone() {
	clone := &cluster{t: r.t, rand: r.rand, dir: r.newDir(), startTime: r.startTime, history: r.history, net: r.net,
		secret: r.secret, root: r.root, repairAfter: r.repairAfter, aged: true}
	clone.level.Set(logLevel())
	originals, from := r.nodes, r.takeSnapshot()
	if r.rand.IntN(2) == 0 {
		originals = randomSubset(r.cluster, r.nodes, len(r.nodes))
		clone.nodes = r.nodes
	}
	var copies []*node
	for _, n := range originals {
		home := filepath.Join(clone.dir, n.name, "0")
		copies = append(copies, &node{c: clone, name: n.name, ip: strings.Replace(n.ip, "10.0.", "10.1.", 1), home: home, data: n.data})
		r.logEvent("%s is cloned; the clone joins the original nodes: %v", n.name, clone.nodes != nil)
		first := r.slots[slices.IndexFunc(r.slots, func(s *slot) bool { return s.node == n })]
		r.must(copyTree(filepath.Dir(from.paths[first]), home))
	}
	independent := clone.nodes == nil
	if independent {
		clone.nodes = copies
	}
	for _, n := range copies {
		n.start()
	}
	clone.nodes = copies
	defer clone.shutdown()
	if !independent {
		time.Sleep(headStart)
	} else if !r.await(startTimeout, clone.allServing) {
		r.t.Fatalf("the copy of the cluster does not start: %s", clone.describeProblems())
	}
	if engine := clone.engine(0); engine != nil {
		for _, o := range r.objects {
			_, err := engine.Delete(r.t.Context(), object.DeleteRequest{Bucket: bucket, Key: o.key})
			r.must(err)
		}
	}
	r.writeObjects(mustServe)
	time.Sleep(headStart) // let the clones delete shards
	r.logEvent("the clones stop")
}
