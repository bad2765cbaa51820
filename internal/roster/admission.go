package roster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/singleflight"
)

// Remedy is the advice for an operator after a copy was rejected.
const Remedy = "Stop the copy, unless it is a restore drill whose --join lists only other copies. To move a node, stop the old process and then restart the new one"

// ErrCopy means that one side of a connection is a copy of a node, or belongs to a copy of the
// cluster. Other errors from Check and Admit are temporary.
var ErrCopy = errors.New("copy detected")

var errUnrelated = errors.New("is not connected to this cluster through any --join list")

// failedProbeTTL is how long a process counts as stopped after a failed probe. A probe can outlast
// the connection that started it, so the result must be available for the next attempt.
const failedProbeTTL = 10 * time.Second

// Handshake holds the greetings that were exchanged on a connection.
type Handshake struct {
	Own, Peer Greeting
	Inbound   bool   // the peer dialed
	Source    string // IP address from which the peer dialed
}

// isExempt reports whether the rules do not apply. Package rpc restricts the calls between nodes
// that do not have the same cluster ID.
func (h Handshake) isExempt() bool {
	return h.Own.Cluster == "" || h.Own.Cluster != h.Peer.Cluster || h.Own.Self.ID == h.Peer.Self.ID
}

// conflict is a node for which the local roster and a peer's roster list different processes.
type conflict struct{ ours, theirs Process }

// Check returns an error if the connection must be rejected.
func (r *Roster) Check(ctx context.Context, h Handshake) error {
	if h.Inbound && !h.isExempt() {
		r.preferOwnJoinList(ctx, h)
		if err := r.checkSource(ctx, h); err != nil {
			return err
		}
	}
	return r.decide(ctx, h, func() {})
}

// preferOwnJoinList makes a starting process connect to its own --join list before it judges a running
// peer that is not in that list. Otherwise it would join a copy of the cluster that dialed first.
func (r *Roster) preferOwnJoinList(ctx context.Context, h Handshake) {
	if h.Peer.Ready && !h.Own.Ready && !r.HasPeers() && r.cfg.GreetJoinList != nil && !r.cfg.IsJoinAddress(h.Peer.Self.Address) {
		r.cfg.GreetJoinList(ctx)
	}
}

// Admit is called after Check has succeeded on both sides. It repeats the check and adds the peer
// atomically. conn is closed if another process takes over the peer's identity.
func (r *Roster) Admit(ctx context.Context, h Handshake, conn Conn) error {
	return r.decide(ctx, h, func() { r.add(h, conn) })
}

// decide applies the rules, and calls accept with r.mu held if they allow the connection.
func (r *Roster) decide(ctx context.Context, h Handshake, accept func()) error {
	if h.isExempt() {
		return r.Withdrawn()
	}
	r.mu.Lock()
	var conflicts []conflict
	if r.standingRejection(h.Peer) == nil {
		conflicts = r.conflicts(h.Peer)
	}
	r.mu.Unlock()
	running, err := r.findRunning(ctx, h, conflicts)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.applyRules(h, running); err != nil {
		return r.recordRejection(h, err)
	}
	accept()
	return nil
}

// standingRejection returns the rejection that follows from an earlier decision, if there is one.
func (r *Roster) standingRejection(peer Greeting) error {
	switch p := r.peer(peer.Self.ID); {
	case r.withdrawn != nil:
		return r.withdrawn
	case p.excluded == nil && peer.Withdrawn:
		return fmt.Errorf("%w: %s was started while another process had its identity", ErrCopy, peer.Self)
	default:
		return p.excluded
	}
}

func (r *Roster) isRelated(peer Greeting) bool {
	return slices.ContainsFunc(peer.Holders, func(p Process) bool { return r.holders[p.Node].ID == p.ID })
}

// conflicts returns the conflicts that can prevent a connection to peer. Related processes may
// disagree about a third node, because one copy could otherwise partition the cluster.
func (r *Roster) conflicts(peer Greeting) (all []conflict) {
	related := r.isRelated(peer)
	for _, theirs := range peer.Holders {
		ours, known := r.holders[theirs.Node]
		if known && ours.ID != theirs.ID && (!related || theirs.Node == peer.Self.Node || theirs.Node == r.cfg.Self.Node) {
			all = append(all, conflict{ours, theirs})
		}
	}
	return all
}

// findRunning probes the processes in conflicts concurrently. It maps each process ID to the
// greeting of the process, or to nil if the process is not running.
func (r *Roster) findRunning(ctx context.Context, h Handshake, conflicts []conflict) (map[string]*Greeting, error) {
	running := map[string]*Greeting{h.Own.Self.ID: &h.Own, h.Peer.Self.ID: &h.Peer}
	probes := map[string]<-chan singleflight.Result{}
	for _, c := range conflicts {
		for _, p := range []Process{c.ours, c.theirs} {
			if running[p.ID] == nil {
				probes[p.ID] = r.probes.DoChan(p.ID, func() (any, error) { return r.probeProcess(p) })
			}
		}
	}
	for process, probe := range probes {
		select {
		case result := <-probe:
			if result.Err != nil {
				return nil, result.Err
			}
			running[process], _ = result.Val.(*Greeting)
		case <-ctx.Done():
			return nil, fmt.Errorf("roster: probe the previous process of a node: %w", ctx.Err())
		}
	}
	return running, nil
}

// probeProcess returns the greeting of p, or nil if p has stopped, hangs or has withdrawn.
func (r *Roster) probeProcess(p Process) (*Greeting, error) {
	r.mu.Lock()
	failed := r.peer(p.ID).failedProbe
	r.mu.Unlock()
	if time.Since(failed) < failedProbeTTL {
		return nil, nil
	}
	g, err := r.probe(p.Address)
	if errors.Is(err, context.Canceled) {
		return nil, fmt.Errorf("roster: probe %s: %w", p, err)
	}
	if err == nil && g.Self.ID == p.ID && !g.Withdrawn {
		return &g, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.peer(p.ID).failedProbe = time.Now()
	return nil, nil
}

// applyRules implements the rules in the package comment. r.mu must be held.
func (r *Roster) applyRules(h Handshake, running map[string]*Greeting) (rejection error) {
	if err := r.standingRejection(h.Peer); err != nil {
		return err
	}
	// Only the local --join list and related peers can cause a withdrawal. A mistake in the --join
	// list of a copy must not stop the original.
	trusted := h.Own.Introduced || r.isRelated(h.Peer)
	if !trusted && !h.Peer.Introduced {
		rejection = fmt.Errorf("%s %w", h.Peer.Self, errUnrelated)
	}
	for _, c := range r.conflicts(h.Peer) {
		ours, probedOurs := running[c.ours.ID]
		theirs, probedTheirs := running[c.theirs.ID]
		if !probedOurs || !probedTheirs {
			return fmt.Errorf("roster: %s was admitted during the handshake", c.ours)
		}
		if ours == nil || theirs == nil {
			continue
		}
		rejection = fmt.Errorf("%w: %s and %s have the same identity", ErrCopy, c.theirs, c.ours)
		replaced := r.peer(h.Peer.Self.ID).admitted && theirs.Ready // the peer had admitted this process
		if c.ours.ID == r.cfg.Self.ID && (replaced || trusted && !r.ready && (theirs.Ready || theirs.precedes(*ours))) {
			return r.withdraw(c.theirs)
		}
		if c.theirs.ID == h.Peer.Self.ID && ours.Ready {
			r.peer(c.theirs.ID).excluded = rejection
		}
	}
	if err := r.standingRejection(h.Peer); err != nil {
		return err
	}
	return rejection
}

// withdraw permanently disconnects the local process. The process does not exit, because a service
// manager would restart it until it found the holder offline.
func (r *Roster) withdraw(holder Process) error {
	r.withdrawn = fmt.Errorf("%w: %s stays offline until it is restarted, because %s is running with the same identity", ErrCopy, r.cfg.Self, holder)
	r.cfg.Logger.Error("cannot join the cluster", "error", r.withdrawn, "remedy", Remedy)
	for _, p := range r.peers {
		p.disconnect()
	}
	return r.withdrawn
}

// recordRejection tracks a rejection for Rejected, and returns the error to report.
func (r *Roster) recordRejection(h Handshake, err error) error {
	p, now := r.peer(h.Peer.Self.ID), time.Now()
	if now.Sub(p.lastRejected) >= reportTTL {
		p.firstRejected, p.report = now, ""
	}
	p.lastRejected = now
	if errors.Is(err, errUnrelated) && now.Sub(p.firstRejected) >= unrelatedGracePeriod {
		err = fmt.Errorf("%w: %w", ErrCopy, err)
	}
	if h.Inbound && errors.Is(err, ErrCopy) {
		p.report = fmt.Sprintf("rejects connections from %s: %v", h.Peer.Self.Address, err)
	}
	return err
}
