package formation

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/proto/formpb"
)

// onHello handles a Hello request.
func (pa *Participant) onHello(peer id.Node, h *formpb.Hello) (*formpb.Hello, error) {
	pa.mu.Lock()
	defer pa.mu.Unlock()
	n, err := pa.recordHello(h)
	if err != nil {
		return nil, err
	}
	if n != peer {
		return nil, fmt.Errorf("formation: node ID mismatch: authenticated as %s, but the Hello message specifies %s", peer, n)
	}
	a := pa.buildHello()
	a.Verdict = pa.planVerdict(h.PlanId, h.Cluster)
	if pa.cfg.Keyring != nil {
		a.Keyring = pa.cfg.Keyring()
	}
	return a, nil
}

func reject(format string, args ...any) (*formpb.Outcome, error) {
	return &formpb.Outcome{Reason: fmt.Sprintf(format, args...)}, nil
}

// onAccept accepts a plan and persists the acceptance, or returns the reason for rejecting the
// plan.
func (pa *Participant) onAccept(peer id.Node, p *formpb.Plan) (*formpb.Outcome, error) {
	plan, err := parsePlan(p)
	if err != nil {
		return nil, err
	}
	if plan.Coordinator != peer {
		return reject("the sender is not the plan's coordinator")
	}
	pa.mu.Lock()
	defer pa.mu.Unlock()
	switch pa.phase() {
	case formpb.Phase_MEMBER:
		return reject("node already belongs to cluster %s", pa.member)
	case formpb.Phase_ACCEPTED, formpb.Phase_COMMITTED:
		if bytes.Equal(pa.saved.Plan.Id, p.Id) {
			return &formpb.Outcome{Done: true}, nil
		}
		return reject("node has already accepted a plan from node %x", pa.saved.Plan.Coordinator)
	}
	if reason := pa.rejectionReason(plan); reason != "" {
		return reject("%s", reason)
	}
	if err := pa.savePhase(formpb.Phase_ACCEPTED, proto.CloneOf(p)); err != nil {
		return nil, err
	}
	pa.cfg.Logger.Info("accepted the proposal to form a new cluster", "cluster", plan.Cluster, "coordinator", plan.Coordinator)
	return &formpb.Outcome{Done: true}, nil
}

// rejectionReason returns the reason why this node cannot accept p, or "" if it can.
func (pa *Participant) rejectionReason(p *Plan) string {
	if p.expect != pa.cfg.Expect {
		return fmt.Sprintf("node expects %d nodes, but the plan has %d", pa.cfg.Expect, p.expect)
	}
	if s := pa.cfg.Scheme; s.K != 0 && s != p.Scheme {
		return fmt.Sprintf("node requires scheme %s, but the plan has %s", s, p.Scheme)
	}
	for _, n := range p.Nodes {
		if n.ID != pa.cfg.Self.ID {
			continue
		}
		var paths []string
		for _, d := range n.Drives {
			paths = append(paths, d.Path)
		}
		if !slices.Equal(paths, pa.cfg.Self.Paths) {
			return "the node's drives have changed"
		}
		return ""
	}
	return "node is not part of the plan"
}

// onDecide handles the notification that a plan was committed or aborted.
func (pa *Participant) onDecide(peer id.Node, d *formpb.Decision) (*formpb.Outcome, error) {
	pa.mu.Lock()
	defer pa.mu.Unlock()
	phase := pa.phase()
	if phase == formpb.Phase_MEMBER || phase == formpb.Phase_IDLE || !bytes.Equal(pa.saved.Plan.Id, d.PlanId) {
		return reject("unknown plan")
	}
	if !inPlan(pa.saved.Plan, peer) {
		return reject("node %s is not part of the plan", peer)
	}
	switch {
	case d.Commit && phase == formpb.Phase_ACCEPTED:
		if err := pa.savePhase(formpb.Phase_COMMITTED, pa.saved.Plan); err != nil {
			return nil, err
		}
	case !d.Commit && phase == formpb.Phase_COMMITTED:
		return reject("the plan is already committed")
	case !d.Commit && !bytes.Equal(pa.saved.Plan.Coordinator, peer[:]):
		return reject("only the coordinator can abort a plan")
	case !d.Commit:
		if err := pa.savePhase(formpb.Phase_IDLE, nil); err != nil {
			return nil, err
		}
	}
	return &formpb.Outcome{Done: true}, nil
}

func inPlan(p *formpb.Plan, n id.Node) bool {
	return slices.ContainsFunc(p.Nodes, func(x *formpb.PlannedNode) bool { return bytes.Equal(x.Info.GetId(), n[:]) })
}
