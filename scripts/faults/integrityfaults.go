package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"holdfast/scripts/faults/load"
)

// upgradeNodes restarts every node with the current version. The clients are stopped during the
// upgrade, because the old version may have bugs that have since been fixed.
func (t *integrityTest) upgradeNodes(ctx context.Context, _ *member) error {
	for _, m := range t.fleet.allNodes() {
		if err := m.stop(); err != nil {
			return err
		}
		m.binary = ""
		if err := m.start(ctx); err != nil {
			return err
		}
		if err := t.fleet.waitFullRedundancy(ctx, redundancyTimeout); err != nil {
			return err
		}
	}
	return nil
}

// A burstFault is a fault that the "bytes" command can inject. Its inject function returns once the
// fault is over.
type burstFault struct {
	name   string
	inject func(context.Context, *member) error
}

// selectedFaults returns the faults selected by --only.
func (t *integrityTest) selectedFaults() (selected []burstFault) {
	for _, s := range []burstFault{
		{"rolling", t.rollingRestart},
		{"reset", t.resetConnections},
		{"kill", func(ctx context.Context, m *member) error { m.kill(); return m.start(ctx) }},
		{"pause", t.pauseNode},
		{"cut off", t.isolateNode},
		{"wipe", func(ctx context.Context, m *member) error { return errors.Join(m.stop(), m.wipe(), m.start(ctx)) }},
		{"drain", t.replaceNode},
	} {
		if t.only == "" || containsAny(s.name, strings.Split(t.only, ",")) {
			selected = append(selected, s)
		}
	}
	return selected
}

const (
	// resetDuration is how long the network keeps resetting connections. It is long enough that
	// even an idle connection sends a packet and is reset.
	resetDuration = 1500 * time.Millisecond
	// maxPauseDuration is the longest time for which a node is paused. It is chosen so that some
	// requests time out and others do not.
	maxPauseDuration = 6 * time.Second
)

// rollingRestart restarts every storage node except hotNode, the node that receives most requests.
// The restarts break all streams that hotNode has open to its peers.
func (t *integrityTest) rollingRestart(ctx context.Context, _ *member) error {
	for _, m := range t.fleet.members {
		if m == t.hotNode {
			continue
		}
		if err := errors.Join(m.stop(), m.start(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// resetConnections resets all connections between nodes without stopping the nodes.
func (t *integrityTest) resetConnections(ctx context.Context, _ *member) error {
	if err := t.fleet.forEachNode(func(m *member) error {
		m.setCondition(load.Partitioned)
		return t.fleet.net.ResetConnections(ctx, m.host, peerPort)
	}); err != nil {
		return err
	}
	if err := sleep(ctx, resetDuration); err != nil {
		return err
	}
	return errors.Join(t.fleet.healPartitions(ctx), t.fleet.forEachNode(func(m *member) error { return m.waitReady(ctx) }))
}

// pauseNode suspends a node for a random duration.
func (t *integrityTest) pauseNode(ctx context.Context, m *member) error {
	m.pause()
	err := sleep(ctx, time.Duration(t.rand.Int64N(int64(maxPauseDuration))))
	m.resume()
	return errors.Join(err, m.waitReady(ctx))
}

// isolateNode temporarily drops all traffic between a node and its peers.
func (t *integrityTest) isolateNode(ctx context.Context, m *member) error {
	if err := t.fleet.partitionNode(ctx, m, true, true); err != nil {
		return err
	}
	err := sleep(ctx, maxPauseDuration/2)
	return errors.Join(err, t.fleet.healPartitions(ctx), m.waitReady(ctx))
}

// replaceNode adds a new node and drains m.
func (t *integrityTest) replaceNode(ctx context.Context, m *member) error {
	if _, err := t.fleet.addNode(ctx, fmt.Sprintf("n%d", len(t.fleet.allCreated))); err != nil {
		return err
	}
	if err := t.fleet.drainNode(ctx, m, redundancyTimeout); err != nil {
		return err
	}
	t.fleet.removeNode(m)
	return errors.Join(m.stop(), m.wipe()) // free the disk space for the next node
}
