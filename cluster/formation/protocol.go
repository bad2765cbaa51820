package formation

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/proto/formpb"
)

// Result is the outcome of Run.
type Result struct {
	Cluster id.Cluster
	// Plan is set if this node helped to form the cluster. It is nil if the node joined an existing
	// cluster. If the node restarts before MarkJoined is called, Run returns the same plan again,
	// even if the Raft groups had already started.
	Plan *Plan
}

// Run blocks until this node has formed a new cluster or found an existing one. It returns an error
// if the node's peers belong to different clusters, if the state cannot be persisted, or if no
// erasure scheme fits the drives.
func (pa *Participant) Run(ctx context.Context) (Result, error) {
	for {
		if r, done, err := pa.checkResult(ctx); done || err != nil {
			return r, err
		}
		pa.sendHellos(ctx)
		if err := pa.step(ctx); err != nil {
			return Result{}, err
		}
		pa.logWaitReason()
		pa.mu.Lock()
		phase := pa.phase()
		pa.mu.Unlock()
		if phase == formpb.Phase_COMMITTED || phase == formpb.Phase_MEMBER {
			continue
		}
		select {
		case <-ctx.Done():
			return Result{}, ctx.Err()
		case <-pa.wake:
		case <-time.After(roundInterval):
		}
	}
}

// checkResult returns the result and true if formation is complete for this node.
func (pa *Participant) checkResult(ctx context.Context) (Result, bool, error) {
	pa.mu.Lock()
	defer pa.mu.Unlock()
	switch pa.phase() {
	case formpb.Phase_MEMBER:
		return Result{Cluster: pa.member}, true, nil
	case formpb.Phase_COMMITTED:
		p := pa.saved.Plan
		plan, err := parsePlan(p)
		if err != nil {
			return Result{}, false, err
		}
		pa.mu.Unlock()
		pa.broadcastCommit(ctx, p)
		pa.mu.Lock()
		pa.cfg.Logger.Info("cluster formed", "cluster", plan.Cluster, "nodes", len(plan.Nodes), "scheme", plan.Scheme.String())
		return Result{Cluster: plan.Cluster, Plan: plan}, true, ctx.Err()
	}
	return Result{}, false, nil
}

// sendHellos sends a Hello to every known address and records the responses.
func (pa *Participant) sendHellos(ctx context.Context) {
	pa.resolveJoinAddresses(ctx)
	pa.mu.Lock()
	h := pa.buildHello()
	asked := pa.saved.GetPlan().GetId()
	var addresses []string
	for a, t := range pa.addresses {
		if !t.self {
			addresses = append(addresses, a)
		}
	}
	pa.mu.Unlock()
	forEachAddress(ctx, addresses, func(ctx context.Context, address string) {
		a, err := pa.cfg.Caller.Hello(ctx, address, h)
		pa.mu.Lock()
		defer pa.mu.Unlock()
		t := pa.addresses[address]
		if t == nil { // the address was dropped when its name was resolved again
			return
		}
		if t.err = err; err != nil {
			return
		}
		n, err := pa.recordHello(a)
		t.err, t.node, t.self = err, n, err == nil && n == pa.cfg.Self.ID
		if err == nil && asked != nil && bytes.Equal(asked, pa.saved.GetPlan().GetId()) {
			pa.verdicts[n] = a.Verdict
		}
	})
}

// forEachAddress runs the given function for every address, with limited concurrency. Each call has
// a timeout of callTimeout.
func forEachAddress(ctx context.Context, addresses []string, call func(ctx context.Context, address string)) {
	rpc.CallAll(ctx, addresses, callTimeout, func(ctx context.Context, address string) (any, error) {
		call(ctx, address)
		return nil, nil
	})
}

// step performs the next protocol action for the current phase.
func (pa *Participant) step(ctx context.Context) error {
	pa.mu.Lock()
	switch pa.phase() {
	case formpb.Phase_IDLE:
		defer pa.mu.Unlock()
		return pa.joinOrPropose()
	case formpb.Phase_ACCEPTED:
		p := pa.saved.Plan
		if bytes.Equal(p.Coordinator, pa.cfg.Self.ID[:]) {
			pa.mu.Unlock()
			return pa.coordinate(ctx, p)
		}
		defer pa.mu.Unlock()
		return pa.resolveAcceptedPlan(p)
	}
	pa.mu.Unlock()
	return nil
}

// joinOrPropose joins an existing cluster if one was found. Otherwise it proposes a plan if this
// node should be the coordinator. pa.mu must be held.
func (pa *Participant) joinOrPropose() error {
	if joined, err := pa.joinExistingCluster(); joined || err != nil {
		return err
	}
	now := time.Now()
	in := pa.eligibleNodes(now)
	names := ""
	for _, i := range in {
		names += string(i.Id)
	}
	settled := names == pa.lastEligible
	pa.lastEligible = names
	if pa.cfg.Expect == 0 || len(in) < pa.cfg.Expect || len(pa.unreachableAddresses()) >= pa.cfg.Expect || !settled || now.Before(pa.notBefore) || !bytes.Equal(in[0].Id, pa.cfg.Self.ID[:]) {
		return nil
	}
	p, err := newPlan(in[:pa.cfg.Expect], pa.cfg.Self.ID, &pa.cfg, now)
	if err != nil {
		return err
	}
	return pa.savePhase(formpb.Phase_ACCEPTED, p)
}

// joinExistingCluster checks whether the reachable peers already belong to a cluster, and joins
// that cluster if they do. It reports whether this node joined.
func (pa *Participant) joinExistingCluster() (bool, error) {
	now := time.Now()
	var found id.Cluster
	var by *formpb.Info
	for _, s := range pa.peers {
		if now.Sub(s.receivedAt) > peerTTL || s.hello.Phase != formpb.Phase_MEMBER && s.hello.Phase != formpb.Phase_COMMITTED {
			continue
		}
		c, err := id.FromBytes[id.Cluster](s.hello.Cluster)
		if err != nil || c.IsZero() {
			continue
		}
		if by != nil && c != found {
			return false, fmt.Errorf("formation: --join lists nodes of different clusters: %s (cluster %s) and %s (cluster %s)",
				nodeName(by), found, nodeName(s.hello.Self), c)
		}
		found, by = c, s.hello.Self
	}
	if by == nil {
		return false, nil
	}
	pa.cfg.Logger.Info("joining a cluster", "cluster", found, "by", nodeName(by))
	pa.member = found
	return true, nil
}

// eligibleNodes returns this node and the reachable nodes that could form a cluster with it, sorted
// by ID.
func (pa *Participant) eligibleNodes(now time.Time) []*formpb.Info {
	self := pa.buildHello()
	in := []*formpb.Info{self.Self}
	for _, s := range pa.peers {
		h := s.hello
		if now.Sub(s.receivedAt) <= peerTTL && h.Phase == formpb.Phase_IDLE && len(h.Self.Paths) > 0 && pa.configMismatch(h) == "" {
			in = append(in, h.Self)
		}
	}
	slices.SortFunc(in, func(a, b *formpb.Info) int { return bytes.Compare(a.Id, b.Id) })
	return in
}

// configMismatch returns a description of the conflict between a peer's settings and this node's
// settings, or "" if there is no conflict.
func (pa *Participant) configMismatch(h *formpb.Hello) string {
	switch {
	case int(h.Expect) != pa.cfg.Expect:
		return fmt.Sprintf("%s was started with --expect %d, this node with --expect %d", nodeName(h.Self), h.Expect, pa.cfg.Expect)
	case int(h.K) != pa.cfg.Scheme.K || int(h.M) != pa.cfg.Scheme.M:
		return fmt.Sprintf("%s was started with --scheme %d+%d, this node with %d+%d (0+0 means not set)", nodeName(h.Self), h.K, h.M, pa.cfg.Scheme.K, pa.cfg.Scheme.M)
	}
	return ""
}

// resolveAcceptedPlan commits or abandons the accepted plan, depending on the status that the peers
// report for it. pa.mu must be held.
func (pa *Participant) resolveAcceptedPlan(p *formpb.Plan) error {
	for _, v := range pa.verdicts {
		if v == formpb.Hello_HOLDS {
			return pa.savePhase(formpb.Phase_COMMITTED, p)
		}
	}
	if pa.verdicts[id.Node(p.Coordinator)] == formpb.Hello_UNKNOWN {
		pa.cfg.Logger.Info("the coordinator canceled cluster formation; will retry")
		return pa.savePhase(formpb.Phase_IDLE, nil)
	}
	return nil
}

// coordinate sends the plan to the other nodes. It then commits or aborts the plan, depending on
// their responses.
func (pa *Participant) coordinate(ctx context.Context, p *formpb.Plan) error {
	var mu sync.Mutex
	waiting, refused := 0, ""
	forEachAddress(ctx, pa.peerAddresses(p), func(ctx context.Context, address string) {
		o, err := pa.cfg.Caller.Accept(ctx, address, p)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err != nil:
			waiting++
		case !o.Done:
			refused = address + ": " + o.Reason
		}
	})
	pa.mu.Lock()
	late := time.Since(pa.acceptedAt) > acceptTimeout
	switch {
	case ctx.Err() != nil || pa.saved.Plan != p:
		pa.mu.Unlock()
		return ctx.Err()
	case refused == "" && waiting == 0:
		defer pa.mu.Unlock()
		return pa.savePhase(formpb.Phase_COMMITTED, p)
	case refused == "" && !late:
		pa.mu.Unlock()
		return nil
	}
	pa.cfg.Logger.Warn("canceled cluster formation; will retry", "reason", cmp.Or(refused, fmt.Sprintf("%d nodes did not respond", waiting)))
	err := pa.savePhase(formpb.Phase_IDLE, nil)
	pa.notBefore = time.Now().Add(pa.randomBackoff())
	pa.mu.Unlock()
	if err != nil {
		return err
	}
	forEachAddress(ctx, pa.peerAddresses(p), func(ctx context.Context, address string) {
		// best effort; nodes also poll for the outcome
		_, _ = pa.cfg.Caller.Decide(ctx, address, &formpb.Decision{PlanId: p.Id})
	})
	return nil
}

// randomBackoff returns a random duration below maxBackoff.
func (pa *Participant) randomBackoff() time.Duration {
	var b [8]byte
	if _, err := io.ReadFull(pa.cfg.Rand, b[:]); err != nil {
		return maxBackoff
	}
	return time.Duration(binary.BigEndian.Uint64(b[:]) % uint64(maxBackoff))
}

// peerAddresses returns the addresses of the other nodes in the plan.
func (pa *Participant) peerAddresses(p *formpb.Plan) (addresses []string) {
	for _, n := range p.Nodes {
		if !bytes.Equal(n.Info.Id, pa.cfg.Self.ID[:]) {
			addresses = append(addresses, n.Info.PeerAddress)
		}
	}
	return addresses
}

// broadcastCommit notifies the other nodes of the commit, retrying for up to commitTimeout. It does
// nothing unless this node is the coordinator.
func (pa *Participant) broadcastCommit(ctx context.Context, p *formpb.Plan) {
	if !bytes.Equal(p.Coordinator, pa.cfg.Self.ID[:]) {
		return
	}
	left := pa.peerAddresses(p)
	for until := time.Now().Add(commitTimeout); len(left) > 0 && time.Now().Before(until) && ctx.Err() == nil; {
		var mu sync.Mutex
		var again []string
		forEachAddress(ctx, left, func(ctx context.Context, address string) {
			if _, err := pa.cfg.Caller.Decide(ctx, address, &formpb.Decision{PlanId: p.Id, Commit: true}); err != nil {
				mu.Lock()
				again = append(again, address)
				mu.Unlock()
			}
		})
		if left = again; len(left) > 0 {
			select {
			case <-time.After(roundInterval):
			case <-ctx.Done():
			}
		}
	}
}
