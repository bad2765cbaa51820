package operations

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/internal/health"
	"holdfast/internal/id"
	"holdfast/internal/latency"
	"holdfast/internal/plaintext"
	"holdfast/internal/telemetry"
)

// Kinds of a Slowdown.
const (
	SlowCPU   = "cpu"
	SlowDrive = "drive"
	SlowLink  = "link"
	SlowNode  = "node" // too slow to report whether its CPU or its network is the cause
)

// Slowdown describes a part of the cluster that has been slow for the last 30 seconds.
type Slowdown struct {
	Kind string `json:"kind"`
	Node string `json:"node"` // name
	// Drive is the ID of the slow drive. Peer is the name of the node at the other end of a slow
	// link, and is empty if all links to Node are slow.
	Drive   string `json:"drive,omitempty"`
	Peer    string `json:"peer,omitempty"`
	Message string `json:"message"`
	nodeID  string
}

// addSlowdowns adds a problem for each slowdown.
func addSlowdowns(l *health.List, all []Slowdown) {
	codes := map[string]health.Code{SlowDrive: health.DriveSlow, SlowLink: health.LinkSlow}
	for _, s := range all {
		l.Add(cmp.Or(codes[s.Kind], health.NodeOverloaded), health.Subject{Node: s.nodeID, Drive: s.Drive}, "", "%s", s.Message)
	}
}

const (
	// minSlowCalls is the minimum number of slow calls required to report a drive or link as slow.
	minSlowCalls = 5
	// slowFactor is the factor by which the latency of a drive or link must exceed the typical
	// latency to count as slow.
	slowFactor = 5
	// busyFactor is the factor by which a drive's call count must exceed the typical count for the
	// drive to be considered busy. Calls queue up on a busy drive, such as the target of a rebuild,
	// even if its disk is healthy.
	busyFactor = 2
	// minCPUWait is the threshold for considering a node starved of CPU, measured as the average
	// number of threads waiting for a CPU.
	minCPUWait = 0.5
	// maxCPUUse is the CPU utilization, as a fraction of all cores, at which a node is considered
	// saturated.
	maxCPUUse = 0.9
	// maxSlowdowns limits the number of slowdowns of each kind in the status.
	maxSlowdowns = 10
)

// latencyLimits holds two thresholds, each of which must be an element of latency.Bounds. A latency
// above the relative threshold counts as slow only if similar drives or links are much faster. A
// latency above the absolute threshold counts as slow without such a comparison.
type latencyLimits struct{ relative, absolute time.Duration }

var (
	flashLimits    = latencyLimits{50 * time.Millisecond, time.Second}
	hardDiskLimits = latencyLimits{250 * time.Millisecond, 10 * time.Second}
	linkLimits     = latencyLimits{25 * time.Millisecond, 100 * time.Millisecond}
)

// nodeLoad holds the measurements of one node that responded.
type nodeLoad struct {
	*telemetry.Load
	node       *cluster.NodeView
	overloaded bool
	// outlier is set if the node is overloaded and most other nodes are less loaded. All calls on
	// such a node appear slow, even if its drives and links are healthy.
	outlier bool
}

// findSlowdowns returns the overloaded nodes, slow drives and slow links.
func findSlowdowns(v *cluster.View, reports []nodeReport) []Slowdown {
	var nodes []*nodeLoad
	for i := range reports {
		if r := &reports[i]; r.err == nil && r.Load != nil {
			nodes = append(nodes, &nodeLoad{Load: r.Load, node: r.node})
		}
	}
	slices.SortFunc(nodes, func(a, b *nodeLoad) int { return cmp.Compare(a.node.Name, b.node.Name) })
	var all []Slowdown
	overloaded := markOverloaded(nodes)
	for _, found := range [][]Slowdown{overloaded, findStrugglingNodes(reports, nodes), findSlowDrives(v, nodes), findSlowLinks(nodes)} {
		all = append(all, found[:min(len(found), maxSlowdowns)]...)
	}
	return all
}

// markOverloaded sets the overloaded and outlier fields of each node, and returns a Slowdown for
// each overloaded node.
func markOverloaded(nodes []*nodeLoad) (found []Slowdown) {
	var waits []float64
	for _, n := range nodes {
		waits = append(waits, n.CPUWait)
	}
	typicalWait := lowerQuantile(waits, 2)
	worstFirst := slices.Clone(nodes)
	slices.SortStableFunc(worstFirst, func(a, b *nodeLoad) int { return cmp.Compare(b.CPUWait, a.CPUWait) })
	for _, n := range worstFirst {
		var text string
		switch {
		case n.Cores > 0 && n.CPUUse >= maxCPUUse*float64(n.Cores):
			text, n.outlier = fmt.Sprintf("it uses %.1f of %d CPU cores. Add cores or nodes", n.CPUUse, n.Cores), true
		case n.CPUWait >= minCPUWait && n.CPUWait >= n.CPUUse:
			text = fmt.Sprintf("on average, %.1f threads are waiting for a CPU while %.2f are running. Check its CPU limit and the other processes on its machine",
				n.CPUWait, n.CPUUse)
			n.outlier = n.CPUWait >= 2*typicalWait
		default:
			continue
		}
		n.overloaded = true
		name := displayName(n.node)
		found = append(found, Slowdown{Kind: SlowCPU, Node: name, nodeID: n.node.ID.String(), Message: "node " + name + " is overloaded: " + text})
	}
	return found
}

// findStrugglingNodes returns a Slowdown for each node that sent no report, but is stalled or has
// recently been responding slowly to health checks. Without this check, a severely overloaded node
// would appear to be stopped.
func findStrugglingNodes(reports []nodeReport, responding []*nodeLoad) (found []Slowdown) {
	for i := range reports {
		if reports[i].err == nil {
			continue
		}
		n := reports[i].node
		if reports[i].stalled {
			found = append(found, Slowdown{Kind: SlowCPU, Node: displayName(n), nodeID: n.ID.String(), Message: fmt.Sprintf(
				"node %s is overloaded, suspended or still starting: its network works, but its process does not respond. "+
					"Check its CPU limit, its memory and the other processes on its machine", displayName(n))})
			continue
		}
		var checks latency.Snapshot
		for _, from := range responding {
			checks = checks.Add(from.Peers[n.PeerAddress])
		}
		if checks.CountAbove(linkLimits.absolute) >= max(minSlowCalls, checks.Count()/4) {
			found = append(found, Slowdown{Kind: SlowNode, Node: displayName(n), nodeID: n.ID.String(), Message: fmt.Sprintf(
				"node %s is overloaded or has a slow network: health checks take %s, and it did not respond in time. "+
					"To see whether it is overloaded, run `holdfast admin status --endpoint %s`", displayName(n), latency.Round(checks.Mean()), plaintext.ShellWord(n.S3Address, "HOST:PORT"))})
		}
	}
	return found
}

// lowerQuantile sorts values in place and returns the 1/divisor quantile, rounding the index down.
// It returns zero if values is empty.
func lowerQuantile[T cmp.Ordered](values []T, divisor int) (quantile T) {
	if len(values) == 0 {
		return quantile
	}
	slices.Sort(values)
	return values[(len(values)-1)/divisor]
}

// measuredDrive is an online drive together with the latencies of its recent calls.
type measuredDrive struct {
	*cluster.DriveView
	owner      *nodeLoad
	operations [3]latency.Snapshot
}

// driveClass identifies a set of drives whose latencies are comparable. The drives of an outlier
// node form separate classes.
type driveClass struct {
	rotational, metadata bool
	outlier              id.Node
}

func (d *measuredDrive) class() driveClass {
	c := driveClass{rotational: d.Status.Rotational, metadata: d.Metadata}
	if d.owner.outlier {
		c.outlier = d.Node
	}
	return c
}

func (d *measuredDrive) callCount() (n int64) {
	for _, s := range d.operations {
		n += s.Count()
	}
	return n
}

// typicalDrive holds the median latencies and the median call count of a class of drives.
type typicalDrive struct {
	calls int64
	means [3]time.Duration // zero if no drive made enough calls
}

func newTypicalDrive(drives []*measuredDrive) (t typicalDrive) {
	var calls []int64
	var means [3][]time.Duration
	for _, d := range drives {
		calls = append(calls, d.callCount())
		for op, s := range d.operations {
			if s.Count() >= minSlowCalls {
				means[op] = append(means[op], s.Mean())
			}
		}
	}
	t.calls = lowerQuantile(calls, 2)
	for op := range means {
		t.means[op] = lowerQuantile(means[op], 2)
	}
	return t
}

func findSlowDrives(v *cluster.View, nodes []*nodeLoad) (found []Slowdown) {
	owners := map[id.Node]*nodeLoad{}
	for _, n := range nodes {
		owners[n.node.ID] = n
	}
	classes := map[driveClass][]*measuredDrive{}
	for i := range v.Drives {
		d := &v.Drives[i]
		if owner := owners[d.Node]; owner != nil && d.Alive && isInUse(d) {
			disk := owner.Drives[d.ID.String()]
			m := &measuredDrive{d, owner, disk.Operations()}
			classes[m.class()] = append(classes[m.class()], m)
		}
	}
	for _, drives := range classes {
		typical := newTypicalDrive(drives)
		for _, d := range drives {
			if text := d.describeSlowness(&typical); text != "" {
				name := displayName(d.owner.node)
				found = append(found, Slowdown{Kind: SlowDrive, Node: name, nodeID: d.Node.String(), Drive: d.ID.String(), Message: fmt.Sprintf(
					"drive %s:%s is slow: %s. Check the disk with smartctl and iostat, and drain it if it is failing", name, d.Status.Path, text)})
			}
		}
	}
	slices.SortFunc(found, func(a, b Slowdown) int { return cmp.Compare(a.Message, b.Message) })
	return found
}

// describeSlowness returns a description of the first type of operation that is slow on the drive,
// or "" if there is none. At least a quarter of the calls must be slow, so that a single stall is
// not reported.
func (d *measuredDrive) describeSlowness(typical *typicalDrive) string {
	limits := flashLimits
	if d.Status.Rotational {
		limits = hardDiskLimits
	}
	busy := d.callCount() > busyFactor*typical.calls
	for op, s := range d.operations {
		often := func(limit time.Duration) bool { return s.CountAbove(limit) >= max(minSlowCalls, s.Count()/4) }
		text := fmt.Sprintf("a %s takes %s", latency.DiskOperations[op], latency.Round(s.Mean()))
		switch {
		case !busy && often(limits.relative) && s.Mean() >= slowFactor*typical.means[op]:
			return fmt.Sprintf("%s, compared with %s on similar drives", text, latency.Round(typical.means[op]))
		case !d.owner.overloaded && often(limits.absolute):
			return text
		}
	}
	return ""
}

// link holds the round-trip times measured from one node to another.
type link struct {
	from, to *nodeLoad
	latency.Snapshot
}

// isSlow reports whether most round trips on the link are slow. Occasional slow round trips are
// normal, because they include the scheduling delays of both nodes. For the same reason, links are
// compared by their lower quartiles. typicalQuartile is the lower quartile of a healthy link.
func (l *link) isSlow(typicalQuartile time.Duration) bool {
	mostly := func(limit time.Duration) bool { return l.CountAbove(limit) >= max(minSlowCalls, l.Count()*2/3) }
	return mostly(linkLimits.relative) && l.LowerQuartile() >= slowFactor*typicalQuartile ||
		mostly(linkLimits.absolute) && !l.from.overloaded && !l.to.overloaded
}

// findSlowLinks returns a Slowdown for each slow link. If several nodes have measured their links
// to a node and all of these links are slow, it returns a single Slowdown for that node instead.
func findSlowLinks(nodes []*nodeLoad) (found []Slowdown) {
	var links []link
	var means, quartiles []time.Duration
	for _, to := range nodes {
		for _, from := range nodes {
			if s := from.Peers[to.node.PeerAddress]; s.Count() >= minSlowCalls && !from.outlier && !to.outlier {
				links = append(links, link{from, to, s})
				means, quartiles = append(means, s.Mean()), append(quartiles, s.LowerQuartile())
			}
		}
	}
	// One slow node affects up to two thirds of the links, so the median would not be typical.
	typical, typicalQuick := lowerQuantile(means, 4), lowerQuantile(quartiles, 4)
	inbound, slowInbound := map[*nodeLoad]int{}, map[*nodeLoad][]time.Duration{}
	links = slices.DeleteFunc(links, func(l link) bool {
		inbound[l.to]++
		if !l.isSlow(typicalQuick) {
			return true
		}
		slowInbound[l.to] = append(slowInbound[l.to], l.Mean())
		return false
	})
	describe := func(subject string, mean time.Duration) string {
		text := fmt.Sprintf("the network %s is slow: a round trip takes %s", subject, latency.Round(mean))
		if mean >= 2*typical {
			text += fmt.Sprintf(", compared with %s on other links", latency.Round(typical))
		}
		return text + ". Check for packet loss and saturated links"
	}
	isolated := func(n *nodeLoad) bool { return inbound[n] > 1 && len(slowInbound[n]) == inbound[n] }
	for _, n := range nodes {
		if name := displayName(n.node); isolated(n) {
			found = append(found, Slowdown{Kind: SlowLink, Node: name, nodeID: n.node.ID.String(), Message: describe("to node "+name, lowerQuantile(slowInbound[n], 2))})
		}
	}
	reported := map[[2]*nodeLoad]bool{}
	for _, l := range links {
		if !isolated(l.from) && !isolated(l.to) && !reported[[2]*nodeLoad{l.to, l.from}] {
			reported[[2]*nodeLoad{l.from, l.to}] = true
			node, peer := displayName(l.to.node), displayName(l.from.node)
			found = append(found, Slowdown{Kind: SlowLink, Node: node, nodeID: l.to.node.ID.String(), Peer: peer, Message: describe("between "+node+" and "+peer, l.Mean())})
		}
	}
	return found
}
