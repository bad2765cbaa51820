//go:build integration

package sim

import (
	"slices"
	"strings"
	"time"

	"holdfast/cluster/operations"
)

// With odd seeds, faults are injected one at a time, each as soon as all metadata groups report
// that they are healthy. The cluster can survive any single fault, so all groups must respond
// promptly during the fault, not just after it.

const (
	// The groups are polled every slowPollInterval, and every fastPollInterval once almost all of
	// them are healthy.
	fastPollInterval, slowPollInterval = 10 * time.Millisecond, 500 * time.Millisecond
	// maxTries is the maximum number of attempts to find a fault that can start.
	maxTries = 1000
)

// singleFault is a fault that is injected in isolation, on the given node or a related one.
type singleFault struct {
	name string
	// inject runs the fault to completion. It returns false if the fault could not start.
	inject func(c *cluster, n *node) bool
	weight int // relative frequency
}

// enabledSingleFaults returns the faults selected by -faults, or all by default. Each is repeated
// according to its weight.
func enabledSingleFaults() (all []singleFault) {
	for _, s := range []singleFault{
		{"crash", crashAlone, 2},
		{"restart", restartAlone, 2},
		{"link", breakLinkAlone, 2},
		{"drive", failDrive, 1},
		{"logs", corruptLogs, 1},
		{"dead", corruptWithDeadDrive, 1},
		{"full", corruptWithFullDrive, 1},
		{"enospc", noSpaceAlone, 2},
		{"majority", loseAndRestoreQuorum, 1},
		{"tables", corruptTablesUnderReads, 1},
	} {
		if *onlyFaults == "" || slices.Contains(strings.Split(*onlyFaults, ","), s.name) {
			all = append(all, slices.Repeat([]singleFault{s}, s.weight)...)
		}
	}
	return all
}

// runSingleFaults injects faults one at a time for faultPhaseDuration.
func (c *cluster) runSingleFaults() {
	all := enabledSingleFaults()
	for end := time.Now().Add(faultPhaseDuration); time.Now().Before(end) && !c.t.Failed(); {
		last := c.awaitGroups()
		if last == nil {
			c.t.Errorf("the metadata groups are not healthy %s after the last fault: %s", recoveryTimeout, c.describeProblems())
			return
		}
		if c.rand.IntN(2) == 0 {
			last = c.nodes[c.rand.IntN(len(c.nodes))]
		}
		// if a fault cannot start, try another
		for tries := 0; len(all) == 0 || !all[c.rand.IntN(len(all))].inject(c, last); tries++ {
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
	for end := time.Now().Add(recoveryTimeout); time.Now().Before(end) && !c.t.Failed(); {
		pause := slowPollInterval
		if s := c.status(); s != nil && c.allServing() {
			troubled := slices.DeleteFunc(s.Groups, func(g operations.GroupStatus) bool { return g.Leader != "" && len(g.Trouble) == 0 })
			if len(troubled) == 0 {
				return c.nodeByNameOrRandom(last)
			}
			if last = troubled[0].LeaderNode; len(troubled) <= 2 {
				pause = fastPollInterval
			}
		}
		time.Sleep(pause)
	}
	return nil
}

func (c *cluster) nodeByNameOrRandom(name string) *node {
	for _, n := range c.nodes {
		if n.name == name {
			return n
		}
	}
	return c.nodes[c.rand.IntN(len(c.nodes))]
}
