//go:build integration

package sim

import (
	"slices"
	"strings"
	"time"

	"holdfast/cluster/operate"
)

// With odd seeds, faults are injected one at a time, each as soon as all metadata groups report
// that they are healthy. The cluster can survive any single fault, so all groups must respond
// promptly during the fault, not just after it.

const (
	// The groups are polled every slowPollInterval, and every fastPollInterval once almost all of
	// them are healthy.
	glance, gaze = 10 * time.Millisecond, 500 * time.Millisecond
	// maxTries is the maximum number of attempts to find a fault that can start.
	maxTries = 1000
)

// singleFault is a fault that is injected in isolation, on the given node or a related one.
type single struct {
	name string
	// inject runs the fault to completion. It returns false if the fault could not start.
	strike func(c *cluster, n *node) bool
	often  int // relative frequency
}

// enabledSingleFaults returns the faults selected by -faults, or all by default. Each is repeated
// according to its weight.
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

// runSingleFaults injects faults one at a time for faultPhaseDuration.
func (c *cluster) singleFaults() {
	all := singles()
	for end := time.Now().Add(faultTime); time.Now().Before(end) && !c.t.Failed(); {
		last := c.awaitGroups()
		if last == nil {
			c.t.Errorf("the metadata groups are not healthy %s after the last fault: %s", settleLimit, c.lacks())
			return
		}
		if c.rand.IntN(2) == 0 {
			last = c.nodes[c.rand.IntN(len(c.nodes))]
		}
		// if a fault cannot start, try another
		for tries := 0; len(all) == 0 || !all[c.rand.IntN(len(all))].strike(c, last); tries++ {
			if tries == maxTries {
				c.t.Errorf("-faults %q: none of them applies to this cluster; see enabledSingleFaults", *onlyFaults)
				return
			}
		}
	}
}

// awaitGroups waits until all groups are healthy, and returns the leader node of the group that
// recovered last. It returns nil on timeout.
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
