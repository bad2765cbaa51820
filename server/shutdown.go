package server

import (
	"context"
	"errors"
	"time"
)

// shutdownStage identifies a component that must be stopped when the server shuts down.
type shutdownStage int

// The shutdown stages, in the order in which they run. A component may depend only on components
// that are stopped later.
const (
	stageClients      shutdownStage = iota // in-flight requests need all other components
	stageRevival                           // a restore outlives its request
	stageAccessLogs                        // stores the log lines of the last requests as objects
	stageEngine                            // read repair outlives its request and needs shards and metadata
	stageMaintenance                       // repair, rebalancing and lifecycle rules also need shards and metadata
	stageJobs                              // imports, replication and events need authorization and decryption
	stageRestoreGuard                      // records the last tokens once this node has stopped writing shards
	stageAccess                            // the IAM store queries the metadata
	stageAudit                             // stops once there are no more requests or changes to record
	stageKeys                              // stops once no component encrypts or decrypts anymore
	stageLayoutWatch                       // standalone only; in a cluster, the watch stops with the network
	stageMembership                        // transfers leadership and leaves gossip while the drives still serve
	stageShards                            // drive operations may outlive their requests
	stageDrives                            // stops the replicas, then closes their drives
	stageNetwork                           // last, because peers use it to reach the local replicas and shards
	numStages
)

// shutdownHooks holds the stop function for each component that has been started.
type shutdownHooks [numStages]func() error

// stop runs all hooks in stage order, even if some fail, and returns their joined errors.
func (h *shutdownHooks) stop() error {
	var errs []error
	for _, end := range h {
		if end != nil {
			errs = append(errs, end())
		}
	}
	return errors.Join(errs...)
}

// onShutdown registers the function that stops the component of the given stage. The function may
// block on a disk or a peer, so shutdown waits no longer than backgroundStopTimeout for it to
// return.
func (s *server) onShutdown(stage shutdownStage, stop func()) {
	s.shutdown[stage] = func() error {
		if !runWithTimeout(backgroundStopTimeout, stop) {
			s.cfg.Logger.Warn("timed out waiting for background work; continuing shutdown", "after", backgroundStopTimeout.String())
		}
		return nil
	}
}

// abortedRequestTimeout is how long shutdown waits for request handlers after it has closed their
// connections. The handlers return immediately unless a disk hangs.
const abortedRequestTimeout = 2 * time.Second

// drainClients marks the server as not ready, stops accepting requests and waits for in-flight
// requests to finish.
func (s *server) drainClients() error {
	s.frontend.operations.stopping.Store(true)
	// Skip the delay if the drives were never opened, because no load balancer has sent traffic
	// here yet.
	if s.currentCore() != nil {
		time.Sleep(s.cfg.ShutdownDelay)
	}
	err := drainServer(s.http, s.cfg.DrainTimeout, s.cfg.Logger)
	if !runWithTimeout(abortedRequestTimeout, s.frontend.requests.Wait) {
		s.cfg.Logger.Warn("timed out waiting for requests to finish; their changes may be missing from the audit log", "after", abortedRequestTimeout.String())
	}
	return err
}

// announceShutdown transfers the leadership of this node's groups, and then notifies the other
// nodes that this node is stopping.
func (s *server) announceShutdown() error {
	if c := s.currentCore(); c != nil {
		s.network.transferLeadership(c.storage.host)
	}
	s.deregisterFrontNode()
	s.network.leaveGossip()
	return nil
}

// deregisterTimeout is how long a front node waits during shutdown to be removed from the node
// list. If the timeout expires, the other nodes remove the entry later.
const deregisterTimeout = 2 * time.Second

func (s *server) deregisterFrontNode() {
	if s.deregister == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), deregisterTimeout)
	defer cancel()
	if err := s.deregister(ctx); err != nil {
		s.cfg.Logger.Info("cannot deregister this front node; the other nodes will remove it later", "error", err)
	}
}
