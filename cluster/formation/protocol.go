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

	"golang.org/x/sync/errgroup"

	"holdfast/internal/id"
	"holdfast/proto/formpb"
)

// Result is the outcome of Run.
type Result struct {
	Cluster id.Cluster
	// Plan is set if this node helped to form the cluster, and nil if it joined an existing one. If
	// the node restarts before MarkJoined is called, Run returns the same plan again, even if the
	// Raft groups had already started.
	Plan *Plan
}

// Run blocks until this node has formed a new cluster or found an existing one. It fails if its
// peers belong to different clusters, if the state cannot be persisted, or if no erasure scheme
// fits the drives.
func (f *Participant) Run(ctx context.Context) (Result, error) {
	for {
		if r, done, err := f.checkResult(ctx); done || err != nil {
			return r, err
		}
		f.sendHellos(ctx)
		if err := f.step(ctx); err != nil {
			return Result{}, err
		}
		f.logWaitReason()
		f.mu.Lock()
		phase := f.phase()
		f.mu.Unlock()
		if phase == formpb.Phase_COMMITTED || phase == formpb.Phase_MEMBER {
			continue
		}
		select {
		case <-ctx.Done():
			return Result{}, ctx.Err()
		case <-f.wake:
		case <-time.After(roundInterval):
		}
	}
}

// checkResult returns the result and true if formation is complete for this node.
func (f *Participant) checkResult(ctx context.Context) (Result, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch f.phase() {
	case formpb.Phase_MEMBER:
		return Result{Cluster: f.member}, true, nil
	case formpb.Phase_COMMITTED:
		p := f.saved.Plan
		plan, err := parsePlan(p)
		if err != nil {
			return Result{}, false, err
		}
		f.mu.Unlock()
		f.broadcastCommit(ctx, p)
		f.mu.Lock()
		f.cfg.Logger.Info("cluster formed", "cluster", plan.Cluster, "nodes", len(plan.Nodes), "scheme", plan.Scheme.String())
		return Result{Cluster: plan.Cluster, Plan: plan}, true, ctx.Err()
	}
	return Result{}, false, nil
}

// sendHellos sends a Hello to every known address and records the responses.
func (f *Participant) sendHellos(ctx context.Context) {
	f.resolveJoinAddresses(ctx)
	f.mu.Lock()
	h := f.buildHello()
	asked := f.saved.GetPlan().GetId()
	var addresses []string
	for a, t := range f.addresses {
		if !t.self {
			addresses = append(addresses, a)
		}
	}
	f.mu.Unlock()
	forEachAddress(ctx, addresses, func(ctx context.Context, address string) {
		a, err := f.cfg.Caller.Hello(ctx, address, h)
		f.mu.Lock()
		defer f.mu.Unlock()
		t := f.addresses[address]
		if t == nil { // the address was dropped when its name was resolved again
			return
		}
		if t.err = err; err != nil {
			return
		}
		n, err := f.recordHello(a)
		t.err, t.node, t.self = err, n, err == nil && n == f.cfg.Self.ID
		if err == nil && asked != nil && bytes.Equal(asked, f.saved.GetPlan().GetId()) {
			f.verdicts[n] = a.Verdict
		}
	})
}

// forEachAddress runs the given function for every address, with limited concurrency. Each call has
// a timeout of callTimeout.
func forEachAddress(ctx context.Context, addresses []string, call func(ctx context.Context, address string)) {
	var g errgroup.Group
	g.SetLimit(maxConcurrentCalls)
	for _, a := range addresses {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			call(ctx, a)
			return nil
		})
	}
	_ = g.Wait()
}

// step performs the next protocol action for the current phase.
func (f *Participant) step(ctx context.Context) error {
	f.mu.Lock()
	switch f.phase() {
	case formpb.Phase_IDLE:
		defer f.mu.Unlock()
		return f.joinOrPropose()
	case formpb.Phase_ACCEPTED:
		p := f.saved.Plan
		if bytes.Equal(p.Coordinator, f.cfg.Self.ID[:]) {
			f.mu.Unlock()
			return f.coordinate(ctx, p)
		}
		defer f.mu.Unlock()
		return f.resolveAcceptedPlan(p)
	}
	f.mu.Unlock()
	return nil
}

// joinOrPropose joins an existing cluster if one was found. Otherwise it proposes a plan if this
// node should be the coordinator. f.mu must be held.
func (f *Participant) joinOrPropose() error {
	if joined, err := f.joinExistingCluster(); joined || err != nil {
		return err
	}
	now := time.Now()
	in := f.eligibleNodes(now)
	names := ""
	for _, i := range in {
		names += string(i.Id)
	}
	settled := names == f.lastEligible
	f.lastEligible = names
	if f.cfg.Expect == 0 || len(in) < f.cfg.Expect || len(f.unreachableAddresses()) >= f.cfg.Expect || !settled || now.Before(f.notBefore) || !bytes.Equal(in[0].Id, f.cfg.Self.ID[:]) {
		return nil
	}
	p, err := newPlan(in[:f.cfg.Expect], f.cfg.Self.ID, &f.cfg, now)
	if err != nil {
		return err
	}
	return f.savePhase(formpb.Phase_ACCEPTED, p)
}

// joinExistingCluster joins the cluster that the reachable peers belong to, if any, and reports
// whether it did so.
func (f *Participant) joinExistingCluster() (bool, error) {
	now := time.Now()
	var found id.Cluster
	var by *formpb.Info
	for _, s := range f.peers {
		if now.Sub(s.at) > peerTTL || s.hello.Phase != formpb.Phase_MEMBER && s.hello.Phase != formpb.Phase_COMMITTED {
			continue
		}
		c, err := id.FromBytes[id.Cluster](s.hello.Cluster)
		if err != nil || c.IsZero() {
			continue
		}
		if by != nil && c != found {
			return false, fmt.Errorf("formation: node %s belongs to cluster %s, node %s to cluster %s: --join must name nodes of one cluster",
				nodeName(by), found, nodeName(s.hello.Self), c)
		}
		found, by = c, s.hello.Self
	}
	if by == nil {
		return false, nil
	}
	f.cfg.Logger.Info("joining a cluster", "cluster", found, "by", nodeName(by))
	f.member = found
	return true, nil
}

// eligibleNodes returns this node and the reachable nodes that could form a cluster with it, sorted
// by ID.
func (f *Participant) eligibleNodes(now time.Time) []*formpb.Info {
	self := f.buildHello()
	in := []*formpb.Info{self.Self}
	for _, s := range f.peers {
		h := s.hello
		if now.Sub(s.at) <= peerTTL && h.Phase == formpb.Phase_IDLE && len(h.Self.Paths) > 0 && f.configMismatch(h) == "" {
			in = append(in, h.Self)
		}
	}
	slices.SortFunc(in, func(a, b *formpb.Info) int { return bytes.Compare(a.Id, b.Id) })
	return in
}

// configMismatch describes how a peer's settings conflict with this node's, or returns "" if they
// agree.
func (f *Participant) configMismatch(h *formpb.Hello) string {
	switch {
	case int(h.Expect) != f.cfg.Expect:
		return fmt.Sprintf("%s was started with --expect %d, this node with --expect %d", nodeName(h.Self), h.Expect, f.cfg.Expect)
	case int(h.K) != f.cfg.Scheme.K || int(h.M) != f.cfg.Scheme.M:
		return fmt.Sprintf("%s was started with --scheme %d+%d, this node with %d+%d (0+0 means not set)", nodeName(h.Self), h.K, h.M, f.cfg.Scheme.K, f.cfg.Scheme.M)
	}
	return ""
}

// resolveAcceptedPlan commits or abandons the accepted plan according to the peers' verdicts. f.mu
// must be held.
func (f *Participant) resolveAcceptedPlan(p *formpb.Plan) error {
	for _, v := range f.verdicts {
		if v == formpb.Hello_HOLDS {
			return f.savePhase(formpb.Phase_COMMITTED, p)
		}
	}
	if f.verdicts[id.Node(p.Coordinator)] == formpb.Hello_UNKNOWN {
		f.cfg.Logger.Info("the coordinator canceled the plan for a new cluster; trying again")
		return f.savePhase(formpb.Phase_IDLE, nil)
	}
	return nil
}

// coordinate sends the plan to the other nodes, and commits or aborts it according to their
// responses.
func (f *Participant) coordinate(ctx context.Context, p *formpb.Plan) error {
	var mu sync.Mutex
	waiting, refused := 0, ""
	forEachAddress(ctx, f.peerAddresses(p), func(ctx context.Context, address string) {
		o, err := f.cfg.Caller.Accept(ctx, address, p)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err != nil:
			waiting++
		case !o.Done:
			refused = address + ": " + o.Reason
		}
	})
	f.mu.Lock()
	late := time.Since(f.acceptedAt) > acceptTimeout
	switch {
	case ctx.Err() != nil || f.saved.Plan != p:
		f.mu.Unlock()
		return ctx.Err()
	case refused == "" && waiting == 0:
		defer f.mu.Unlock()
		return f.savePhase(formpb.Phase_COMMITTED, p)
	case refused == "" && !late:
		f.mu.Unlock()
		return nil
	}
	f.cfg.Logger.Warn("canceled the plan for a new cluster; trying again", "reason", cmp.Or(refused, fmt.Sprintf("%d nodes did not respond", waiting)))
	err := f.savePhase(formpb.Phase_IDLE, nil)
	f.notBefore = time.Now().Add(f.randomBackoff())
	f.mu.Unlock()
	if err != nil {
		return err
	}
	forEachAddress(ctx, f.peerAddresses(p), func(ctx context.Context, address string) {
		// best effort; nodes also poll for the outcome
		_, _ = f.cfg.Caller.Decide(ctx, address, &formpb.Decision{PlanId: p.Id})
	})
	return nil
}

// randomBackoff returns a random duration below maxBackoff.
func (f *Participant) randomBackoff() time.Duration {
	var b [8]byte
	if _, err := io.ReadFull(f.cfg.Rand, b[:]); err != nil {
		return maxBackoff
	}
	return time.Duration(binary.BigEndian.Uint64(b[:]) % uint64(maxBackoff))
}

// peerAddresses returns the addresses of the other nodes in the plan.
func (f *Participant) peerAddresses(p *formpb.Plan) (addresses []string) {
	for _, n := range p.Nodes {
		if !bytes.Equal(n.Info.Id, f.cfg.Self.ID[:]) {
			addresses = append(addresses, n.Info.PeerAddress)
		}
	}
	return addresses
}

// broadcastCommit notifies the other nodes of the commit, retrying for up to commitTimeout. It does
// nothing unless this node is the coordinator.
func (f *Participant) broadcastCommit(ctx context.Context, p *formpb.Plan) {
	if !bytes.Equal(p.Coordinator, f.cfg.Self.ID[:]) {
		return
	}
	left := f.peerAddresses(p)
	for until := time.Now().Add(commitTimeout); len(left) > 0 && time.Now().Before(until) && ctx.Err() == nil; {
		var mu sync.Mutex
		var again []string
		forEachAddress(ctx, left, func(ctx context.Context, address string) {
			if _, err := f.cfg.Caller.Decide(ctx, address, &formpb.Decision{PlanId: p.Id, Commit: true}); err != nil {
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
