package server

import (
	"context"
	"errors"
	"time"
)

// part is something that the server has begun, and that ends when it stops.
type part int

// The parts, in the order in which they end: each still needs those after it.
const (
	partClients    part = iota // requests under way finish, and need everything else
	partAccessLogs             // the last requests have their lines, which are stored as objects
	partEngine                 // healing outlives its request, and needs shards and records
	partUpkeep                 // repair, rebalancing and lifecycle rules: likewise
	partJobs                   // imports, replication and events ask who may do what, and open what is sealed
	partAccess                 // it asks the metadata
	partAudit                  // nothing is asked for or changed any more
	partKeys                   // nobody seals or opens anything any more
	partWatch                  // of the layout, where there is one process; else it ends with the network
	partMembership             // others take over this node's groups and forget it while its drives still answer
	partShards                 // drives may hold requests that have ended
	partDrives                 // the replicas, then the drives under them
	partNetwork                // replicas and shards here were reached by it to the end
	parts
)

// ending is how each part ends that has begun.
type ending [parts]func() error

// stop ends all parts in their order, whatever one of them says.
func (e *ending) stop() error {
	var errs []error
	for _, end := range e {
		if end != nil {
			errs = append(errs, end())
		}
	}
	return errors.Join(errs...)
}

// endsWithin has a part end by a call that may hang with a disk or another node. The stop does not wait for it for ever.
func (s *server) endsWithin(p part, end func()) {
	s.ending[p] = func() error {
		if !within(backgroundLimit, end) {
			s.cfg.Logger.Warn("background work does not finish, because a disk or another node does not answer; stopping without it", "after", backgroundLimit.String())
		}
		return nil
	}
}

// brokenLimit is how long the stop waits for requests whose connections it has closed. They end at once, unless a disk hangs.
const brokenLimit = 2 * time.Second

// endClients lets requests under way finish.
func (s *server) endClients() error {
	s.front.operations.stopping.Store(true)
	if s.running() != nil { // else nobody was sent here yet
		time.Sleep(s.cfg.ShutdownDelay)
	}
	err := drain(s.http, s.cfg.Drain, s.cfg.Logger)
	if !within(brokenLimit, s.front.requests.Wait) {
		s.cfg.Logger.Warn("some requests do not end; stopping without them. What they change may be missing from the audit log", "after", brokenLimit.String())
	}
	return err
}

// endMembership tells the other nodes that this one goes, before it is gone.
func (s *server) endMembership() error {
	if c := s.running(); c != nil {
		s.network.resign(c.storage.host)
	}
	s.sayGoodbye()
	s.network.leave()
	return nil
}

// goodbyePatience is how long a front waits until it is off the list; else the others forget it after a while.
const goodbyePatience = 2 * time.Second

func (s *server) sayGoodbye() {
	if s.leave == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), goodbyePatience)
	defer cancel()
	if err := s.leave(ctx); err != nil {
		s.cfg.Logger.Info("could not remove this front from the list of nodes; the others remove it later", "error", err)
	}
}
