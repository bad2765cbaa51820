package gossip

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"holdfast/internal/wait"
)

// joinBackoff holds the retry state for one address.
type joinBackoff struct {
	next     time.Time
	failures int
}

// joinLoop keeps trying to contact seeds and dead nodes until ctx is done. Without it, the cluster
// would never recover from a long network partition, because memberlist eventually discards dead
// members and never contacts them again.
func (g *Gossip) joinLoop(ctx context.Context) {
	defer close(g.done)
	attempts := map[string]*joinBackoff{}
	for {
		g.dropExpiredKeys()
		g.logFlappingSummaries(time.Now())
		targets := g.joinTargets(g.resolveSeeds(ctx, g.cfg.Seeds(ctx)))
		for address := range attempts {
			if _, wanted := targets[address]; !wanted {
				delete(attempts, address)
			}
		}
		now := time.Now()
		var wg sync.WaitGroup
		for address, left := range targets {
			a := attempts[address]
			if a == nil {
				a = &joinBackoff{}
				if left { // a node that left gracefully rejoins through its own seeds, so retry rarely
					a.next, a.failures = now.Add(maxJoinBackoff), int(maxJoinBackoff/minJoinBackoff) // enough for the maximum delay
				}
				attempts[address] = a
			}
			if now.Before(a.next) || ctx.Err() != nil {
				continue
			}
			a.failures++ // an address that joins is removed from attempts
			a.next = now.Add(wait.Backoff(a.failures, minJoinBackoff, maxJoinBackoff))
			wg.Go(func() { g.join(address, left) })
		}
		wg.Wait()
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait.NextTick(minJoinBackoff)):
		}
	}
}

// resolveSeeds resolves seeds to at most maxSeeds IP addresses.
func (g *Gossip) resolveSeeds(ctx context.Context, seeds []string) (addresses []string) {
	for _, seed := range seeds[:min(len(seeds), maxSeeds)] {
		host, port, err := net.SplitHostPort(seed)
		if err == nil && net.ParseIP(host) == nil {
			var ips []net.IPAddr
			inner, cancel := context.WithTimeout(ctx, resolveTimeout)
			ips, err = net.DefaultResolver.LookupIPAddr(inner, host)
			cancel()
			for _, ip := range ips {
				addresses = append(addresses, net.JoinHostPort(ip.String(), port))
			}
		} else if err == nil {
			addresses = append(addresses, seed)
		}
		if err != nil && ctx.Err() == nil && g.logLimiter.allow("resolve "+seed, time.Now()) {
			g.cfg.Logger.Warn("cannot resolve a --join host name; will retry", "name", seed, "error", err)
		}
	}
	return addresses[:min(len(addresses), maxSeeds)]
}

// joinTargets returns up to maxJoins addresses to join. It chooses among the seeds and known nodes,
// skipping any that are currently alive. Each address maps to true if the node at that address left
// gracefully.
func (g *Gossip) joinTargets(seeds []string) map[string]bool {
	self := g.Address()
	g.mu.Lock()
	defer g.mu.Unlock()
	there, gone := map[string]bool{self: true}, map[string]bool{}
	for _, s := range g.incarnations {
		if s.Alive {
			there[s.Address] = true
		}
		if s.Left {
			gone[s.Address] = true
		}
	}
	targets := map[string]bool{}
	add := func(address string) {
		if !there[address] && len(targets) < maxJoins {
			targets[address] = gone[address]
		}
	}
	for _, s := range seeds {
		add(s)
	}
	for _, left := range []bool{false, true} {
		for _, s := range g.incarnations { // random map order gives every node a chance
			if !s.Alive && s.Left == left {
				add(s.Address)
			}
		}
	}
	return targets
}

// errClosed is logged in place of an EOF from a join attempt. memberlist returns EOF both when the
// peer cannot decrypt the request and when the peer is shutting down.
var errClosed = errors.New("connection closed by peer without a response; check that the peer is a running Holdfast node with the same cluster secret")

// join tries to join the node at address. Failures are not logged if the node left gracefully.
func (g *Gossip) join(address string, leftGracefully bool) {
	n, err := g.list.Join([]string{address})
	switch {
	case n > 0:
		g.cfg.Logger.Debug("joined a gossip peer", "address", address)
	case err == nil || leftGracefully:
	default:
		if strings.HasSuffix(strings.TrimSpace(err.Error()), "EOF") {
			err = errClosed
		} else { // memberlist's error spans several lines
			_, text, _ := strings.Cut(strings.TrimSpace(err.Error()), "failed to join ")
			err = errors.New(text)
		}
		if g.logLimiter.allow("join "+address, time.Now()) {
			g.cfg.Logger.Warn("cannot connect to the gossip port of a node; will retry", "address", address, "error", err)
		}
	}
}
