// Package links defines the faults of a partly broken network, and checks how a cluster behaves
// during each. The simulation and the fault harness share it, and supply the nodes and the network.
//
// A Trial requires that, once its deadline has passed:
//
//   - no request fails through a node that has just reported that it is ready,
//   - a majority of the nodes is ready,
//   - the status on every ready node names the broken links, and no others.
//
// The first two conditions must also hold while the cluster returns to the repaired links.
package links

import (
	"context"
	"errors"
	"slices"
	"time"

	"holdfast/internal/wait"
)

// Drop selects the packets that a Rule drops.
type Drop int

// Kinds of dropped packets.
const (
	All          Drop = iota // also stalls TCP in the opposite direction, which needs the acknowledgments
	Connections              // TCP to the peer and gossip ports; the receiver can still open connections
	LargePackets             // packets that are too large for a link with a wrong MTU
	UDP
	Random // 5% of the packets
)

func (d Drop) String() string { return [...]string{"all", "connections", "large", "udp", "random"}[d] }

// Rule drops packets that one node sends to another.
type Rule struct {
	From, To string // node names
	Drop     Drop
}

// Fault is a set of rules that are in effect together.
type Fault struct {
	Name  string
	Rules []Rule
	// Isolated is the node that no peer can connect to, if there is one. The cluster must operate
	// without its drives.
	Isolated string

	reported string // the fault that the status must report for each rule; empty if it need not
	flaps    bool
}

// Faults returns every fault for a cluster with the given nodes. Each affects either the link
// between a and b, or all links of a.
func Faults(nodes []string, a, b string) []Fault {
	inbound := func(drop Drop) (rules []Rule) {
		for _, n := range nodes {
			if n != a {
				rules = append(rules, Rule{n, a, drop})
			}
		}
		return rules
	}
	bothWays := func(rules []Rule) []Rule {
		for _, r := range rules {
			rules = append(rules, Rule{r.To, r.From, r.Drop})
		}
		return rules
	}
	return []Fault{
		{Name: "pair", Rules: bothWays([]Rule{{a, b, All}}), reported: "all"},
		{Name: "one-way", Rules: []Rule{{a, b, All}}, reported: "all"},
		{Name: "firewall", Rules: inbound(Connections), reported: "tcp", Isolated: a},
		{Name: "mtu", Rules: bothWays(inbound(LargePackets)), reported: "large-packets"},
		{Name: "loss", Rules: bothWays(inbound(Random))},
		{Name: "flapping", Rules: bothWays([]Rule{{a, b, All}}), reported: "unstable", flaps: true},
		{Name: "mtu-one-way", Rules: []Rule{{b, a, LargePackets}}, reported: "large-packets"},
		{Name: "udp", Rules: []Rule{{a, b, UDP}}, reported: "udp"},
		{Name: "closed-ports", Rules: slices.Concat(inbound(Connections), inbound(UDP)), reported: "all", Isolated: a},
		{Name: "isolated", Rules: bothWays(inbound(All)), Isolated: a},
	}
}

// Names returns the names of the faults, in the same order as Faults.
func Names() (names []string) {
	for _, f := range Faults(nil, "", "") {
		names = append(names, f.Name)
	}
	return names
}

// Network applies rules to the links between nodes.
type Network interface {
	// Break puts the rules into effect.
	Break(ctx context.Context, rules []Rule) error
	// Repair ends the effect of the rules.
	Repair(ctx context.Context, rules []Rule) error
}

// flapSeconds lists how long a flapping link is down and up, alternately. Some outages are shorter
// than an election timeout, and some are longer.
var flapSeconds = [...]time.Duration{6, 2, 1, 1, 3, 5, 2, 3}

// Inject starts the fault. The returned function ends it, and must be called unless Inject fails.
func (f *Fault) Inject(ctx context.Context, net Network) (end func() error, err error) {
	if err := net.Break(ctx, f.Rules); err != nil {
		return nil, err
	}
	active, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; f.flaps && err == nil && wait.Sleep(active, flapSeconds[i%len(flapSeconds)]*time.Second) == nil; i++ {
			if i%2 == 0 {
				err = net.Repair(ctx, f.Rules)
			} else {
				err = net.Break(ctx, f.Rules)
			}
		}
		done <- err
	}()
	return func() error {
		cancel()
		return errors.Join(<-done, net.Repair(ctx, f.Rules))
	}, nil
}
