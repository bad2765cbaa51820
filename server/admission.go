package server

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/cluster/formation"
	"holdfast/cluster/gossip"
	"holdfast/internal/health"
	"holdfast/internal/id"
	"holdfast/internal/roster"
)

// admission connects the roster to the --join list, gossip and the connection pool. It implements
// gossip.Admission.
type admission struct {
	network *network
	process string
	roster  *roster.Roster
	former  *formation.Participant        // set before the first connection
	gossip  atomic.Pointer[gossip.Gossip] // nil until gossip has started
}

func newAdmission(n *network) (_ *admission, err error) {
	a := &admission{network: n, process: rand.Text()}
	a.roster, err = roster.New(roster.Config{
		Self:          roster.Process{ID: a.process, Node: n.self.ID.String(), Name: n.self.Name, Address: n.self.PeerAddress, Storage: n.self.Storage},
		IsJoinAddress: a.isJoinAddress, GreetJoinList: a.greetJoinList, Logger: n.cfg.Logger,
		Probe: func(ctx context.Context, address string) (roster.Greeting, error) {
			return n.pool.Identify(ctx, address)
		},
	})
	if err != nil {
		return nil, err
	}
	return a, nil
}

func (a *admission) Process() string { return a.process }

func (a *admission) IsAdmitted(node id.Node, process string) bool {
	return a.roster.Contains(node.String(), process)
}

func (a *admission) Greet(ctx context.Context, address string) error {
	return a.network.pool.Greet(ctx, address)
}

// joinGreetingTimeout limits greetJoinList, for which another node's handshake waits.
const joinGreetingTimeout = 2 * time.Second

// greetJoinList implements roster.Config.GreetJoinList.
func (a *admission) greetJoinList(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, joinGreetingTimeout)
	defer cancel()
	var greeting sync.WaitGroup
	for _, address := range a.former.JoinAddresses() {
		greeting.Go(func() {
			if a.Greet(ctx, address) == nil && a.roster.HasPeers() {
				cancel()
			}
		})
	}
	greeting.Wait()
}

func (a *admission) isJoinAddress(address string) bool {
	g := a.gossip.Load()
	return a.former.IsJoinAddress(address) || g != nil && g.IntroducesDuringUpgrade(address)
}

func (a *admission) isOldMember(node id.Node) bool {
	g := a.gossip.Load()
	return g != nil && g.IsOldMember(node)
}

// copyProblems returns a problem for each copy that this node rejects.
func (n *network) copyProblems() (l health.List) {
	if n == nil {
		return nil
	}
	for _, report := range n.admission.roster.Rejected() {
		l.Add(health.CopyRejected, health.Subject{}, roster.Remedy, "%s", report)
	}
	return l
}
