package operations

import (
	"slices"

	"holdfast/cluster"
	"holdfast/internal/health"
	"holdfast/internal/id"
)

// BrokenLink describes one direction of a broken link. From, To and Via are node names.
type BrokenLink struct {
	From  string            `json:"from"`
	To    string            `json:"to"`
	Fault cluster.LinkFault `json:"fault"`
	Via   string            `json:"via,omitempty"` // the node that relays the connections
}

func (cs *clusterState) brokenLinks() (links []BrokenLink) {
	for _, l := range cs.View.Links {
		link := BrokenLink{From: cs.nodeName(l.From), To: cs.nodeName(l.To), Fault: l.Fault}
		if l.Relay != (id.Node{}) {
			link.Via = cs.nodeName(l.Relay)
		}
		links = append(links, link)
	}
	return links
}

// maxLinkProblems is the maximum number of links that get their own problem. One firewall rule can
// break all links of a cluster.
const maxLinkProblems = 20

// addLinkProblems adds a problem for each broken link. The two directions share one problem if they
// have the same fault.
func (cs *clusterState) addLinkProblems(l *health.List) {
	for i, link := range cs.View.Links {
		if i == maxLinkProblems {
			l.Add(health.LinkBroken, wholeCluster(), "Run `holdfast admin status --json` to list them", "more links are broken than are listed here")
			return
		}
		from, to := cs.nodeName(link.From), cs.nodeName(link.To)
		where := "from node " + from + " to node " + to
		reverse := slices.IndexFunc(cs.View.Links, func(r cluster.LinkView) bool { return r.From == link.To && r.To == link.From && r.Fault == link.Fault })
		switch {
		case reverse >= 0 && reverse < i:
			continue
		case reverse >= 0 || link.Fault == cluster.LosesLargePackets:
			where = "between nodes " + min(from, to) + " and " + max(from, to)
		}
		workaround := ""
		if link.Relay != (id.Node{}) {
			workaround = "; node " + cs.nodeName(link.Relay) + " relays the connections"
		}
		switch subject := (health.Subject{Node: link.To.String()}); link.Fault {
		case cluster.LosesAll:
			l.Add(health.LinkBroken, subject, "Check the switches, routes and firewalls between the nodes", "all packets %s are lost%s", where, workaround)
		case cluster.LosesTCP:
			l.Add(health.LinkBroken, subject, "Check that the firewalls allow the peer port", "TCP connections %s fail%s", where, workaround)
		case cluster.LosesLargePackets:
			l.Add(health.LinkBroken, subject, "Set the same MTU on the nodes and their switch ports", "only large packets %s are lost; the nodes use small packets", where)
		case cluster.Unstable:
			l.Add(health.LinkBroken, subject, "This ends 30 seconds after a repair; otherwise check the cables and switch ports", "the link %s has failed recently%s", where, workaround)
		case cluster.LosesUDP:
			l.Add(health.LinkBroken, subject, "Check that the firewalls allow UDP on the gossip port", "UDP packets %s are lost, which delays the detection of failures", where)
		}
	}
}
