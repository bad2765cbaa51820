package server

import (
	"context"
	"errors"
	"time"
)

// shutdownStage identifies a component that must be stopped when the server shuts down.
type part int

// The shutdown stages, in order. Each component may depend on those that are stopped after it.
const (
	partClients    part = iota // in-flight requests need all other components
	partAccessLogs             // stores the log lines of the last requests as objects
	partEngine                 // read repair outlives its request and needs shards and metadata
	partUpkeep                 // repair, rebalancing and lifecycle rules also need shards and metadata
	partJobs                   // imports, replication and events need authorization and decryption
	partAccess                 // the IAM store queries the metadata
	partAudit                  // no further requests or changes can occur
	partKeys                   // no further encryption or decryption can occur
	partWatch                  // standalone only; in a cluster, the watch stops with the network
	partMembership             // transfers leadership and leaves gossip while the drives still serve
	partShards                 // drive operations may outlive their requests
	partDrives                 // the replicas, then the drives under them
	partNetwork                // peers need it to reach the local replicas and shards until they close
	parts
)

// shutdownHooks holds the stop function for each component that has been started.
type ending [parts]func() error

// stop runs all hooks in stage order, even if some fail, and returns their joined errors.
func (e *ending) stop() error {
	var errs []error
	for _, end := range e {
		if end != nil {
			errs = append(errs, end())
		}
	}
	return errors.Join(errs...)
}

// onShutdown registers stop as the hook for stage. Because stop may hang on a disk or a peer,
// shutdown waits for it for at most backgroundStopTimeout.
func (s *server) endsWithin(p part, end func()) {
	s.ending[p] = func() error {
		if !within(backgroundLimit, end) {
			s.cfg.Logger.Warn("timed out waiting for background work, which may be blocked on a disk or another node; continuing shutdown", "after", backgroundLimit.String())
		}
		return nil
	}
}

// abortedRequestTimeout is how long shutdown waits for handlers after closing their connections.
// They return immediately unless a disk hangs.
const brokenLimit = 2 * time.Second

// drainClients marks the server as not ready, stops accepting requests and waits for in-flight
// requests to finish.
func (s *server) endClients() error {
	s.front.operations.stopping.Store(true)
	if s.running() != nil { // otherwise no load balancer has sent traffic here yet
		time.Sleep(s.cfg.ShutdownDelay)
	}
	err := drain(s.http, s.cfg.Drain, s.cfg.Logger)
	if !within(brokenLimit, s.front.requests.Wait) {
		s.cfg.Logger.Warn("timed out waiting for requests to finish; continuing shutdown. Their changes may be missing from the audit log", "after", brokenLimit.String())
	}
	return err
}

// announceShutdown transfers the leadership of this node's groups and notifies the other nodes that
// it is stopping.
func (s *server) endMembership() error {
	if c := s.running(); c != nil {
		s.network.resign(c.storage.host)
	}
	s.sayGoodbye()
	s.network.leave()
	return nil
}

// deregisterTimeout is how long a stopping front node waits to be removed from the node list. If it
// times out, the other nodes remove it later.
const goodbyePatience = 2 * time.Second

func (s *server) sayGoodbye() {
	if s.leave == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), goodbyePatience)
	defer cancel()
	if err := s.leave(ctx); err != nil {
		s.cfg.Logger.Info("cannot deregister this front node; the other nodes will remove it later", "error", err)
	}
}
