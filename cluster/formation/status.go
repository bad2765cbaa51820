package formation

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/proto/formpb"
)

// logWaitReason logs why the cluster has not formed yet. It logs at most once per logInterval.
func (pa *Participant) logWaitReason() {
	pa.mu.Lock()
	defer pa.mu.Unlock()
	now := time.Now()
	if now.Sub(pa.loggedAt) < logInterval || pa.hasCluster() {
		return
	}
	text := pa.waitReason(now)
	if text == pa.lastLogged && now.Sub(pa.loggedAt) < repeatLogInterval {
		return
	}
	pa.loggedAt, pa.lastLogged = now, text
	pa.cfg.Logger.Warn(text)
}

// hasCluster reports whether this node has formed or joined a cluster. pa.mu must be held.
func (pa *Participant) hasCluster() bool {
	return pa.phase() == formpb.Phase_MEMBER || pa.phase() == formpb.Phase_COMMITTED
}

// WaitReason describes the nodes that this node is waiting for, and suggests what an operator can
// do. It returns "" once this node has formed or joined a cluster.
func (pa *Participant) WaitReason() string {
	pa.mu.Lock()
	defer pa.mu.Unlock()
	if pa.hasCluster() {
		return ""
	}
	return pa.waitReason(time.Now())
}

// UnreachableAddresses returns the --join addresses for which the most recent RPC failed. Ports are
// omitted if the host names are unique.
func (pa *Participant) UnreachableAddresses() []string {
	pa.mu.Lock()
	defer pa.mu.Unlock()
	return shortNames(pa.unreachableAddresses())
}

func (pa *Participant) waitReason(now time.Time) string {
	silent := pa.unreachableAddresses()
	text := "waiting for " + FormatMissing(1, shortNames(silent), "node") + " to join its cluster; to form a new cluster, set --expect"
	if pa.cfg.PreviousClusterFile != "" {
		text = "all drives are empty, but this node belonged to a cluster: waiting for " + FormatMissing(1, shortNames(silent), "node") + " of that cluster. Check that the drives are mounted; to form a new cluster, delete " + pa.cfg.PreviousClusterFile + " on all nodes and restart them"
	}
	switch {
	case pa.phase() == formpb.Phase_ACCEPTED:
		text = pa.planWaitReason(now)
	case pa.cfg.Expect > 0:
		var here []string
		in := pa.eligibleNodes(now)
		for _, i := range in {
			here = append(here, cmp.Or(i.GetName(), i.GetPeerAddress()))
		}
		switch missing := pa.cfg.Expect - len(in); {
		case missing > 0:
			text = "waiting for " + FormatMissing(missing, shortNames(silent), "node") + " to form the cluster; available nodes: " + strings.Join(here, ", ")
		case len(silent) >= pa.cfg.Expect:
			text = "waiting for " + strings.Join(shortNames(silent), ", ") + " to respond, because a cluster may already exist there. Start the missing nodes, or remove them from --join"
		default:
			text = fmt.Sprintf("all %d nodes are available; waiting for %s to form the cluster", pa.cfg.Expect, here[0])
		}
	}
	if problems := pa.listProblems(now); len(problems) > 0 {
		text += "; " + strings.Join(problems, "; ")
	}
	return text
}

// FormatMissing returns a phrase stating that n of the candidates are missing, such as "2 of node3,
// node4, node5". If candidates is empty, the phrase uses noun instead, as in "2 more nodes".
func FormatMissing(n int, candidates []string, noun string) string {
	list := strings.Join(candidates, ", ")
	switch more := n - len(candidates); {
	case more == 1 && list == "":
		return "1 more " + noun
	case more > 0 && list == "":
		return fmt.Sprintf("%d more %ss", more, noun)
	case more > 0:
		return fmt.Sprintf("%s and %d more", list, more)
	case more == 0:
		return list
	}
	return fmt.Sprintf("%d of %s", n, list)
}

// shortNames returns the addresses without their ports, provided that the hosts are all different.
func shortNames(addresses []string) (hosts []string) {
	for _, a := range addresses {
		host, _, err := net.SplitHostPort(a)
		if err != nil || slices.Contains(hosts, host) {
			return addresses
		}
		hosts = append(hosts, host)
	}
	return hosts
}

// listProblems returns a description of each problem that prevents the cluster from forming. Nodes
// that have not started yet are not reported. pa.mu must be held.
func (pa *Participant) listProblems(now time.Time) (problems []string) {
	causes := map[string][]string{} // addresses by reason
	var mismatched []string
	peers := 0 // peers with the same secret
	for a, t := range pa.addresses {
		switch {
		case t.self:
		case t.err == nil:
			if t.node != (id.Node{}) {
				peers++
			}
		case errors.Is(t.err, rpc.ErrSecret) && !errors.Is(t.err, rpc.ErrFormerSecret):
			mismatched = append(mismatched, a)
		default:
			if reason := failureReason(t.err, a); reason != "" {
				causes[reason] = append(causes[reason], a)
			}
		}
	}
	for reason, at := range causes {
		slices.Sort(at)
		problems = append(problems, strings.Join(at, ", ")+": "+reason)
	}
	if len(mismatched) > 0 {
		slices.Sort(mismatched)
		problems = append(problems, secretMismatchAdvice(shortNames(mismatched), peers))
	}
	for _, s := range pa.peers {
		if now.Sub(s.receivedAt) <= peerTTL && s.hello.Phase == formpb.Phase_IDLE && len(s.hello.Self.Paths) > 0 && pa.cfg.Expect > 0 {
			if m := pa.configMismatch(s.hello); m != "" {
				problems = append(problems, m)
			}
		}
	}
	slices.Sort(problems)
	return problems
}

// secretMismatchAdvice returns instructions for the operator when the given nodes have a different
// cluster secret from this node. It recommends changing the secret on the smaller set of nodes.
// numMatching is the number of other nodes that share this node's secret.
func secretMismatchAdvice(mismatched []string, numMatching int) string {
	names := strings.Join(mismatched, ", ")
	switch {
	case numMatching >= len(mismatched):
		return fmt.Sprintf("a different cluster secret is in use on %s: copy %s from this node to %[1]s, and restart the server there", names, rpc.SecretFiles)
	case numMatching == 0 && len(mismatched) > 1:
		return fmt.Sprintf("this node has a different cluster secret from %s: copy %s from %s to this node, and restart the server here", names, rpc.SecretFiles, mismatched[0])
	}
	return fmt.Sprintf("this node has a different cluster secret from %s: copy %s from a node of the cluster to the nodes that differ, and restart the server there", names, rpc.SecretFiles)
}

// failureReason returns a short description of why an RPC failed. It returns "" if the connection
// was refused, because that is normal for a node that has not started yet.
func failureReason(err error, address string) string {
	text := err.Error()
	if strings.HasSuffix(text, "connection refused") {
		return ""
	}
	if _, reason, found := strings.Cut(text, " at "+address+": "); found { // strip the name of the RPC
		text = strings.TrimPrefix(strings.TrimPrefix(reason, "rpc: "), "not sent, ")
		text = strings.TrimPrefix(text, "rpc: peer "+address+": ")
	}
	return text
}

func (pa *Participant) planWaitReason(now time.Time) string {
	p := pa.saved.Plan
	if bytes.Equal(p.Coordinator, pa.cfg.Self.ID[:]) {
		return "waiting for all nodes to accept the plan for the new cluster"
	}
	name := fmt.Sprintf("%x", p.Coordinator)
	for _, n := range p.Nodes {
		if bytes.Equal(n.Info.Id, p.Coordinator) {
			name = nodeName(n.Info)
		}
	}
	text := "waiting for " + name + " to confirm the new cluster"
	if now.Sub(pa.acceptedAt) > time.Minute {
		text += "; no data is stored yet. If that node has failed permanently, stop all nodes, delete node.json and forming.json in their data directories, and start them again"
	}
	return text
}
