package gossip

import (
	"context"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/wait"
)

// Admission determines which incarnations belong to the running cluster; see package roster.
type Admission interface {
	// Process returns the ID of the local process.
	Process() string
	// IsAdmitted reports whether the process represents the node. It must not block.
	IsAdmitted(node id.Node, process string) bool
	// Greet connects to a peer address, which admits the process there unless it is a copy.
	Greet(ctx context.Context, peerAddress string) error
}

// minGreetBackoff and maxGreetBackoff limit the delay between attempts to admit an incarnation.
const (
	minGreetBackoff = 100 * time.Millisecond
	maxGreetBackoff = 2 * time.Second
)

// isAdmitted reports whether Members may return s.
func (g *Gossip) isAdmitted(s *incarnation) bool {
	return g.cfg.Admission == nil || s.process == "" || g.cfg.Admission.IsAdmitted(s.ID, s.process)
}

// awaitAdmission greets an incarnation until it is admitted or dead. At most one call is in
// progress for each incarnation.
func (g *Gossip) awaitAdmission(ctx context.Context, s *incarnation, peerAddress string) {
	for attempt := 1; ; attempt++ {
		if err := g.cfg.Admission.Greet(ctx, peerAddress); err != nil {
			g.cfg.Logger.Debug("cannot admit a gossip member; will retry", "address", peerAddress, "error", err)
		}
		g.mu.Lock()
		done := !s.Alive || g.isAdmitted(s)
		if done {
			s.greeting = false
			g.pruneDeadMembers()
			g.signalChange()
		}
		g.mu.Unlock()
		if done || wait.Sleep(ctx, wait.Backoff(attempt, minGreetBackoff, maxGreetBackoff)) != nil {
			return
		}
	}
}

// supersedes reports whether s, rather than other, represents their node. An admitted process is
// preferred to a process of a release without rosters, which could be a copy.
func (s *incarnation) supersedes(other *incarnation) bool {
	if s.Alive != other.Alive {
		return s.Alive
	}
	if s.Alive && (s.process == "") != (other.process == "") {
		return s.process != ""
	}
	return s.Since.After(other.Since)
}

// IsOldMember reports whether the node is a member that runs a release without rosters.
func (g *Gossip) IsOldMember(node id.Node) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.currentIncarnations()[node]
	return s != nil && s.process == ""
}

// IntroducesDuringUpgrade reports whether a member has the peer address while some member runs a
// release without rosters. Such a member cannot relate the nodes that join through it.
func (g *Gossip) IntroducesDuringUpgrade(peerAddress string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	var upgrading, found bool
	for _, s := range g.incarnations {
		upgrading, found = upgrading || s.process == "", found || s.PeerAddress == peerAddress
	}
	return upgrading && found
}
