//go:build integration

package sim

import (
	"slices"
	"strings"
	"time"

	"holdfast/cluster/operate"
)

// With every other seed, faults come one at a time, each at the moment at which all metadata groups say that they are whole again. The cluster
// survives any one of them. So all groups have to answer soon, and not only when the faults are over.

const (
	// glance is how often the groups are looked at when the last of them is about to be whole, and gaze before that.
	glance, gaze = 10 * time.Millisecond, 500 * time.Millisecond
	// maxTries bounds how many faults are drawn in vain.
	maxTries = 1000
)

// single is a fault that comes alone, at a node or at one beside it.
type single struct {
	name string
	// strike returns when the fault is over, or false if it could not begin.
	strike func(c *cluster, n *node) bool
	often  int // of all draws
}

// singles are those that -faults names; default: all.
func singles() (all []single) {
	for _, s := range []single{
		{"crash", crashAlone, 2},
		{"restart", restartAlone, 2},
		{"drive", driveOut, 1},
		{"logs", corruptLogs, 1},
		{"dead", corruptBesideDead, 1},
		{"full", corruptBesideFull, 1},
		{"enospc", noSpaceAlone, 2},
		{"majority", majorityReturns, 1},
		{"tables", tablesMetByReads, 1},
	} {
		if *onlyFaults == "" || slices.Contains(strings.Split(*onlyFaults, ","), s.name) {
			all = append(all, slices.Repeat([]single{s}, s.often)...)
		}
	}
	return all
}

// singleFaults draws them for faultTime.
func (c *cluster) singleFaults() {
	all := singles()
	for end := time.Now().Add(faultTime); time.Now().Before(end) && !c.t.Failed(); {
		last := c.awaitGroups()
		if last == nil {
			c.t.Errorf("the metadata groups are not whole %s after the last fault: %s", settleLimit, c.lacks())
			return
		}
		if c.rand.IntN(2) == 0 {
			last = c.nodes[c.rand.IntN(len(c.nodes))]
		}
		for tries := 0; len(all) == 0 || !all[c.rand.IntN(len(all))].strike(c, last); tries++ { // one that cannot begin leaves its place to another
			if tries == maxTries {
				c.t.Errorf("-faults %q: none of them fits this cluster; see singles", *onlyFaults)
				return
			}
		}
	}
}

// awaitGroups returns, at the moment at which all groups are whole, the node that leads the last of them; nil if that takes too long.
func (c *cluster) awaitGroups() *node {
	last := ""
	for end := time.Now().Add(settleLimit); time.Now().Before(end) && !c.t.Failed(); {
		pause := gaze
		if s := c.status(); s != nil && c.allServe() {
			troubled := slices.DeleteFunc(s.Groups, func(g operate.GroupStatus) bool { return g.Leader != "" && len(g.Trouble) == 0 })
			if len(troubled) == 0 {
				return c.named(last)
			}
			if last = troubled[0].LeaderNode; len(troubled) <= 2 {
				pause = glance
			}
		}
		time.Sleep(pause)
	}
	return nil
}

func (c *cluster) named(name string) *node {
	for _, n := range c.nodes {
		if n.name == name {
			return n
		}
	}
	return c.nodes[c.rand.IntN(len(c.nodes))]
}
