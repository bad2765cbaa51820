package forming

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/proto/formpb"
)

// onHello handles a Hello request.
func (f *Former) onHello(peer id.Node, h *formpb.Hello) (*formpb.Hello, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.hear(h)
	if err != nil {
		return nil, err
	}
	if n != peer {
		return nil, fmt.Errorf("forming: node %s claims to be node %s", peer, n)
	}
	a := f.hello()
	a.Verdict = f.judge(h.PlanId, h.Cluster)
	if f.cfg.Keyring != nil {
		a.Keyring = f.cfg.Keyring()
	}
	return a, nil
}

func no(format string, args ...any) (*formpb.Outcome, error) {
	return &formpb.Outcome{Reason: fmt.Sprintf(format, args...)}, nil
}

// onAccept durably accepts a plan, or returns the reason for rejecting it.
func (f *Former) onAccept(peer id.Node, p *formpb.Plan) (*formpb.Outcome, error) {
	plan, err := planOf(p)
	if err != nil {
		return nil, err
	}
	if plan.Coordinator != peer {
		return no("the sender is not the plan's coordinator")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch f.phase() {
	case formpb.Phase_MEMBER:
		return no("node already belongs to cluster %s", f.member)
	case formpb.Phase_ACCEPTED, formpb.Phase_COMMITTED:
		if bytes.Equal(f.saved.Plan.Id, p.Id) {
			return &formpb.Outcome{Done: true}, nil
		}
		return no("node has already accepted a plan from node %x", f.saved.Plan.Coordinator)
	}
	if reason := f.objection(plan); reason != "" {
		return no("%s", reason)
	}
	if err := f.write(formpb.Phase_ACCEPTED, proto.CloneOf(p)); err != nil {
		return nil, err
	}
	f.cfg.Logger.Info("accepted the plan for a new cluster", "cluster", plan.Cluster, "coordinator", plan.Coordinator)
	return &formpb.Outcome{Done: true}, nil
}

// rejectionReason returns the reason why this node cannot accept p, or "" if it can.
func (f *Former) objection(p *Plan) string {
	if p.expect != f.cfg.Expect {
		return fmt.Sprintf("node expects %d nodes, but the plan has %d", f.cfg.Expect, p.expect)
	}
	if s := f.cfg.Scheme; s.K != 0 && s != p.Scheme {
		return fmt.Sprintf("node requires scheme %s, but the plan has %s", s, p.Scheme)
	}
	for _, n := range p.Nodes {
		if n.ID != f.cfg.Self.ID {
			continue
		}
		var paths []string
		for _, d := range n.Drives {
			paths = append(paths, d.Path)
		}
		if !slices.Equal(paths, f.cfg.Self.Paths) {
			return "the node's drives have changed"
		}
		return ""
	}
	return "node is not part of the plan"
}

// onDecide handles the notification that a plan was committed or aborted.
func (f *Former) onDecide(peer id.Node, d *formpb.Decision) (*formpb.Outcome, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	phase := f.phase()
	if phase == formpb.Phase_MEMBER || phase == formpb.Phase_IDLE || !bytes.Equal(f.saved.Plan.Id, d.PlanId) {
		return no("unknown plan")
	}
	if !inPlan(f.saved.Plan, peer) {
		return no("node %s is not part of the plan", peer)
	}
	switch {
	case d.Commit && phase == formpb.Phase_ACCEPTED:
		if err := f.write(formpb.Phase_COMMITTED, f.saved.Plan); err != nil {
			return nil, err
		}
	case !d.Commit && phase == formpb.Phase_COMMITTED:
		return no("the plan is already committed")
	case !d.Commit && !bytes.Equal(f.saved.Plan.Coordinator, peer[:]):
		return no("only the coordinator can abort a plan")
	case !d.Commit:
		if err := f.write(formpb.Phase_IDLE, nil); err != nil {
			return nil, err
		}
	}
	return &formpb.Outcome{Done: true}, nil
}

func inPlan(p *formpb.Plan, n id.Node) bool {
	return slices.ContainsFunc(p.Nodes, func(x *formpb.PlannedNode) bool { return bytes.Equal(x.Info.GetId(), n[:]) })
}
