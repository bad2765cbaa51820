package diagnostics

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"holdfast/internal/quantity"
)

const (
	// outlierFactor is the slowdown, relative to its peers, at which a component is reported as an
	// outlier. Identical hardware varies by up to a factor of two under load.
	outlierFactor = 3
	// minExtraLatency is the smallest difference in latency that is reported.
	minExtraLatency = 10 * time.Millisecond
	// saturatedCPU is the CPU utilization at or above which the CPU is considered the bottleneck.
	saturatedCPU = 0.85
	// saturatedUtilization is the fraction of the measured drive or network throughput at or above
	// which that resource is considered the bottleneck. PUT never reaches the full throughput,
	// because it also writes metadata and waits for syncs.
	saturatedUtilization = 0.5
)

// Kinds of bottleneck.
const (
	kindCPU         = "cpu"
	kindDrive       = "drive"
	kindNetwork     = "network"
	kindMetadata    = "metadata"
	kindRequests    = "requests"
	kindConcurrency = "concurrency"
)

// Bottleneck describes a component that limits the cluster's performance.
type Bottleneck struct {
	// Kind is "cpu", "drive", "network", "metadata", "requests" (if requests fail) or "concurrency"
	// (if no resource is saturated).
	Kind string `json:"kind"`
	// Subject names the node, drive or link. It is empty if the limit applies to the whole cluster.
	Subject string `json:"subject,omitempty"`
	Message string `json:"message"`
}

// Bottlenecks returns the components that failed or are much slower than their peers. If there are
// none and PUT was measured, it returns the resource that limits PUT throughput.
func (r *Report) Bottlenecks() []Bottleneck {
	found := r.slowCPUs()
	// Ignore slow drives and links on a CPU-starved node, because starvation skews those results.
	starved := map[string]bool{}
	for _, b := range found {
		starved[b.Subject] = true
	}
	// Also ignore the drives and links of nodes that went down during the test.
	isDown := func(node string) bool { return r.isSkipped(nodeSubject(node)) }
	drives := slices.DeleteFunc(slices.Clone(r.Drives), func(d DriveResult) bool { return starved[d.Node] && d.Error == "" || isDown(d.Node) })
	links := slices.DeleteFunc(slices.Clone(r.Links), func(l LinkResult) bool {
		return starved[l.From] || starved[l.To] || isDown(l.From) || isDown(l.To)
	})
	found = slices.Concat(found, slowDrives(drives), slowLinks(links))
	if len(found) > 0 || r.Objects == nil {
		return found
	}
	return []Bottleneck{r.putBottleneck()}
}

// typicalRate returns the upper quartile of the measured rates. The median is unsuitable because,
// in a three-node cluster, a single slow node affects most of the links.
func typicalRate(rates []int64) int64 {
	rates = slices.DeleteFunc(slices.Sorted(slices.Values(rates)), func(rate int64) bool { return rate == 0 })
	if len(rates) == 0 {
		return 0
	}
	return rates[len(rates)*3/4]
}

// typicalLatency returns the lower quartile of the measured latencies. See typicalRate.
func typicalLatency(latencies []time.Duration) time.Duration {
	latencies = slices.DeleteFunc(slices.Sorted(slices.Values(latencies)), func(d time.Duration) bool { return d == 0 })
	if len(latencies) == 0 {
		return 0
	}
	return latencies[(len(latencies)-1)/4]
}

// describeSlowRate returns a description of rate if it is an outlier, and "" otherwise.
func describeSlowRate(verb string, rate, typical int64) string {
	if rate == 0 || rate*outlierFactor > typical {
		return ""
	}
	return fmt.Sprintf("%s %s/s, compared with %s/s for the others", verb, quantity.FormatBytes(rate), quantity.FormatBytes(typical))
}

// describeHighLatency is like describeSlowRate.
func describeHighLatency(noun string, latency, typical time.Duration) string {
	if latency < max(outlierFactor*typical, typical+minExtraLatency) {
		return ""
	}
	return fmt.Sprintf("%s takes %s, compared with %s for the others", noun, FormatLatency(latency), FormatLatency(typical))
}

// FormatLatency formats d in milliseconds.
func FormatLatency(d time.Duration) string {
	if d >= 100*time.Millisecond {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f ms", d.Seconds()*1000)
}

func (r *Report) slowCPUs() (found []Bottleneck) {
	var rates []int64
	for _, c := range r.CPUs {
		rates = append(rates, c.Rate)
	}
	typical := typicalRate(rates)
	for _, c := range r.CPUs {
		if evidence := describeSlowRate("it hashes", c.Rate, typical); evidence != "" {
			found = append(found, Bottleneck{kindCPU, c.Node, fmt.Sprintf("node %s is short of CPU: %s", c.Node, evidence)})
		}
	}
	return found
}

// slowDrives returns the drives that failed or are much slower than their peers. Rotational and
// non-rotational drives are compared separately.
func slowDrives(drives []DriveResult) (found []Bottleneck) {
	for _, rotational := range []bool{false, true} {
		peers := slices.DeleteFunc(slices.Clone(drives), func(d DriveResult) bool { return d.Rotational != rotational })
		var writes, reads []int64
		var syncs []time.Duration
		for _, d := range peers {
			writes, reads, syncs = append(writes, d.Write), append(reads, d.Read), append(syncs, d.Sync)
		}
		write, read, sync := typicalRate(writes), typicalRate(reads), typicalLatency(syncs)
		for _, d := range peers {
			evidence := cmp.Or(d.Error, describeSlowRate("it writes", d.Write, write), describeHighLatency("a sync", d.Sync, sync), describeSlowRate("it reads", d.Read, read))
			if evidence != "" {
				found = append(found, Bottleneck{kindDrive, d.Name(), fmt.Sprintf("drive %s: %s", d.Name(), evidence)})
			}
		}
	}
	return found
}

// slowLinks returns the network bottlenecks. If a node's links to most of its peers are slow, the
// node itself is reported. Other slow links are reported once per pair of nodes.
func slowLinks(links []LinkResult) (found []Bottleneck) {
	var rates []int64
	var roundTrips []time.Duration
	slowPeers := map[string]map[string]bool{} // has an entry for every node
	for _, l := range links {
		rates, roundTrips = append(rates, l.Rate), append(roundTrips, l.RoundTrip)
		slowPeers[l.From], slowPeers[l.To] = map[string]bool{}, map[string]bool{}
	}
	rate, roundTrip := typicalRate(rates), typicalLatency(roundTrips)
	evidence := func(l LinkResult) string {
		return cmp.Or(l.Error, describeHighLatency("a round trip", l.RoundTrip, roundTrip), describeSlowRate("it carries", l.Rate, rate))
	}
	slow := slices.DeleteFunc(slices.Clone(links), func(l LinkResult) bool { return evidence(l) == "" })
	for _, l := range slow {
		slowPeers[l.From][l.To], slowPeers[l.To][l.From] = true, true
	}
	for _, l := range slow {
		subject := min(l.From, l.To) + " and " + max(l.From, l.To)
		message := "the link between " + subject
		node := l.From
		if len(slowPeers[l.To]) > len(slowPeers[node]) {
			node = l.To
		}
		if n := len(slowPeers[node]); n > 1 && 2*n > min(len(slowPeers)-1, maxRounds) {
			subject, message = node, "the network of node "+node
		}
		if !slices.ContainsFunc(found, func(b Bottleneck) bool { return b.Subject == subject }) {
			found = append(found, Bottleneck{kindNetwork, subject, message + ": " + evidence(l)})
		}
	}
	return found
}

// putBottleneck returns the resource that limits PUT throughput in a cluster without outliers.
func (r *Report) putBottleneck() Bottleneck {
	var busy []float64
	var commits, puts []time.Duration
	for _, n := range r.Objects.Nodes {
		if n.Error != "" {
			return Bottleneck{kindRequests, n.Node, fmt.Sprintf("requests fail on node %s: %s", n.Node, n.Error)}
		}
		busy, commits, puts = append(busy, n.CPUBusy), append(commits, n.Commit), append(puts, n.Put.Median)
	}
	drives, network := r.putUtilization()
	switch {
	case median(busy) >= saturatedCPU:
		return Bottleneck{Kind: kindCPU, Message: fmt.Sprintf("the CPUs: they are %.0f%% busy during PUT", 100*median(busy))}
	case drives >= max(network, saturatedUtilization):
		return Bottleneck{Kind: kindDrive, Message: fmt.Sprintf("the drives: PUT uses %.0f%% of their write rate, including parity", 100*min(drives, 1))}
	case network >= saturatedUtilization:
		return Bottleneck{Kind: kindNetwork, Message: fmt.Sprintf("the network: PUT uses %.0f%% of its rate, including parity", 100*min(network, 1))}
	case 2*median(commits) > median(puts):
		return Bottleneck{Kind: kindMetadata, Message: fmt.Sprintf("metadata commits: they take %s of the %s per PUT, and depend on the sync and round trip times",
			FormatLatency(median(commits)), FormatLatency(median(puts)))}
	}
	return Bottleneck{Kind: kindConcurrency, Message: "none at this load; raise --concurrency or --size to find the limit"}
}

// putUtilization returns the fractions of the measured drive and network throughput that PUT used.
// A fraction is 0 if the corresponding throughput is unknown.
func (r *Report) putUtilization() (drives, network float64) {
	o := r.Objects
	shardRate := float64(o.Put) * float64(o.DataShards+o.ParityShards) / float64(max(o.DataShards, 1))
	var driveRate int64
	for _, d := range r.Drives {
		if !d.Metadata {
			driveRate += d.Write
		}
	}
	if driveRate > 0 {
		drives = shardRate / float64(driveRate)
	}
	var rates []int64
	for _, l := range r.Links {
		if l.Rate > 0 {
			rates = append(rates, l.Rate)
		}
	}
	if nodes := float64(len(o.Nodes)); len(rates) > 0 {
		remoteRate := shardRate * (nodes - 1) / nodes // the other shards stay on the node
		network = remoteRate / (nodes * float64(median(rates)))
	}
	return drives, network
}
