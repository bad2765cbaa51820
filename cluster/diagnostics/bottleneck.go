package diagnostics

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"holdfast/internal/quantity"
)

const (
	// outlierFactor is how many times slower than its peers a component must be to be reported.
	// Equal hardware under load varies by up to a factor of two.
	outlierFactor = 3
	// minExtraLatency is the smallest difference in latency that is reported.
	minExtraLatency = 10 * time.Millisecond
	// saturatedCPU is the CPU usage from which the CPU is the limit.
	saturatedCPU = 0.85
	// saturatedShare is the share of the measured rate of the drives or the network from which they
	// are the limit. PUT never reaches all of it, because it also writes metadata and waits for syncs.
	saturatedShare = 0.5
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

// Bottleneck describes a component that limits the cluster.
type Bottleneck struct {
	// Kind is cpu, drive, network, metadata, requests (they fail) or concurrency (nothing is saturated).
	Kind string `json:"kind"`
	// Subject names the node, drive or link. It is empty if the limit applies to the whole cluster.
	Subject string `json:"subject,omitempty"`
	Message string `json:"message"`
}

// Bottlenecks returns the components that fail or are much slower than their peers. If there are
// none, it returns the resource that limits PUT, provided that PUT was measured.
func (r *Report) Bottlenecks() []Bottleneck {
	found := r.slowCPUs()
	// A node that is short of CPU also measures its drives and links as slow.
	starved := map[string]bool{}
	for _, b := range found {
		starved[b.Subject] = true
	}
	// If a node went down during the test, its drives and links are not to blame either.
	isDown := func(node string) bool { return r.isSkipped(nodeSubject(node)) }
	drives := slices.DeleteFunc(slices.Clone(r.Drives), func(d DriveResult) bool { return starved[d.Node] && d.Error == "" || isDown(d.Node) })
	links := slices.DeleteFunc(slices.Clone(r.Links), func(l LinkResult) bool {
		return starved[l.From] || starved[l.To] || isDown(l.From) || isDown(l.To)
	})
	found = slices.Concat(found, slowDrives(drives), slowLinks(links))
	if len(found) > 0 || r.Objects == nil {
		return found
	}
	return []Bottleneck{r.putLimit()}
}

// typicalRate returns the upper quartile of the measured rates. The median would not do, because
// one slow node in a cluster of three is part of most links.
func typicalRate(rates []int64) int64 {
	rates = slices.DeleteFunc(slices.Sorted(slices.Values(rates)), func(rate int64) bool { return rate == 0 })
	if len(rates) == 0 {
		return 0
	}
	return rates[len(rates)*3/4]
}

// typicalLatency is like typicalRate, and returns the lower quartile.
func typicalLatency(latencies []time.Duration) time.Duration {
	latencies = slices.DeleteFunc(slices.Sorted(slices.Values(latencies)), func(d time.Duration) bool { return d == 0 })
	if len(latencies) == 0 {
		return 0
	}
	return latencies[(len(latencies)-1)/4]
}

// compareRate describes a rate that is an outlier, and returns "" for any other.
func compareRate(verb string, rate, typical int64) string {
	if rate == 0 || rate*outlierFactor > typical {
		return ""
	}
	return fmt.Sprintf("%s %s/s, compared with %s/s for the others", verb, quantity.FormatBytes(rate), quantity.FormatBytes(typical))
}

// compareLatency is like compareRate.
func compareLatency(noun string, latency, typical time.Duration) string {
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
		if evidence := compareRate("it hashes", c.Rate, typical); evidence != "" {
			found = append(found, Bottleneck{kindCPU, c.Node, fmt.Sprintf("node %s is short of CPU: %s", c.Node, evidence)})
		}
	}
	return found
}

// slowDrives compares hard disks only with hard disks, and other drives only with each other.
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
			evidence := cmp.Or(d.Error, compareRate("it writes", d.Write, write), compareLatency("a sync", d.Sync, sync), compareRate("it reads", d.Read, read))
			if evidence != "" {
				found = append(found, Bottleneck{kindDrive, d.Name(), fmt.Sprintf("drive %s: %s", d.Name(), evidence)})
			}
		}
	}
	return found
}

// slowLinks reports a node if its links to most other nodes are slow, and otherwise each pair of
// nodes with a slow link.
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
		return cmp.Or(l.Error, compareLatency("a round trip", l.RoundTrip, roundTrip), compareRate("it carries", l.Rate, rate))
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

// putLimit returns the resource that limits PUT in a cluster without outliers.
func (r *Report) putLimit() Bottleneck {
	var busy []float64
	var commits, puts []time.Duration
	for _, n := range r.Objects.Nodes {
		if n.Error != "" {
			return Bottleneck{kindRequests, n.Node, fmt.Sprintf("requests fail on node %s: %s", n.Node, n.Error)}
		}
		busy, commits, puts = append(busy, n.CPUBusy), append(commits, n.Commit), append(puts, n.Put.Median)
	}
	drives, network := r.putShares()
	switch {
	case median(busy) >= saturatedCPU:
		return Bottleneck{Kind: kindCPU, Message: fmt.Sprintf("the CPUs: they are %.0f%% busy during PUT", 100*median(busy))}
	case drives >= max(network, saturatedShare):
		return Bottleneck{Kind: kindDrive, Message: fmt.Sprintf("the drives: PUT uses %.0f%% of their write rate, including parity", 100*min(drives, 1))}
	case network >= saturatedShare:
		return Bottleneck{Kind: kindNetwork, Message: fmt.Sprintf("the network: PUT uses %.0f%% of its rate, including parity", 100*min(network, 1))}
	case 2*median(commits) > median(puts):
		return Bottleneck{Kind: kindMetadata, Message: fmt.Sprintf("metadata commits: they take %s of the %s per PUT, and depend on the sync and round trip times",
			FormatLatency(median(commits)), FormatLatency(median(puts)))}
	}
	return Bottleneck{Kind: kindConcurrency, Message: "none at this load; raise --concurrency or --size to find the limit"}
}

// putShares returns the shares of the drives' and the network's measured rates that PUT used. A
// share is 0 if the rate is unknown.
func (r *Report) putShares() (drives, network float64) {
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
