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
func (p *integrityTest) upgradeNodes(ctx context.Context, _ *member) error {
	for _, m := range p.fleet.allNodes() {
		if err := m.stop(); err != nil {
			return err
		}
		m.binary = ""
		if err := m.start(ctx); err != nil {
			return err
		}
		if err := p.fleet.waitFullRedundancy(ctx, redundancyTimeout); err != nil {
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
func (p *integrityTest) selectedFaults() (selected []burstFault) {
	for _, s := range []burstFault{
		{"rolling", p.rollingRestart},
		{"reset", p.resetConnections},
		{"kill", func(ctx context.Context, m *member) error { m.kill(); return m.start(ctx) }},
		{"pause", p.pauseNode},
		{"cut off", p.isolateNode},
		{"wipe", func(ctx context.Context, m *member) error { return errors.Join(m.stop(), m.wipe(), m.start(ctx)) }},
		{"drain", p.replaceNode},
	} {
		if p.only == "" || containsAny(s.name, strings.Split(p.only, ",")) {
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

// rollingRestart restarts every storage node except hotNode, which receives most requests. This
// breaks all streams that hotNode has open to its peers.
func (p *integrityTest) rollingRestart(ctx context.Context, _ *member) error {
	for _, m := range p.fleet.members {
		if m == p.hotNode {
			continue
		}
		if err := errors.Join(m.stop(), m.start(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// resetConnections resets all connections between nodes without stopping the nodes.
func (p *integrityTest) resetConnections(ctx context.Context, _ *member) error {
	if err := p.fleet.forEachNode(func(m *member) error {
		m.setCondition(load.Partitioned)
		return p.fleet.net.ResetConnections(ctx, m.host, peerPort)
	}); err != nil {
		return err
	}
	if err := sleep(ctx, resetDuration); err != nil {
		return err
	}
	return errors.Join(p.fleet.healPartitions(ctx), p.fleet.forEachNode(func(m *member) error { return m.waitReady(ctx) }))
}

// pauseNode suspends a node for a random duration.
func (p *integrityTest) pauseNode(ctx context.Context, m *member) error {
	m.pause()
	err := sleep(ctx, time.Duration(p.rand.Int64N(int64(maxPauseDuration))))
	m.resume()
	return errors.Join(err, m.waitReady(ctx))
}

// isolateNode temporarily drops all traffic between a node and its peers.
func (p *integrityTest) isolateNode(ctx context.Context, m *member) error {
	if err := p.fleet.partitionNode(ctx, m, true, true); err != nil {
		return err
	}
	err := sleep(ctx, maxPauseDuration/2)
	return errors.Join(err, p.fleet.healPartitions(ctx), m.waitReady(ctx))
}

// replaceNode adds a new node and drains m.
func (p *integrityTest) replaceNode(ctx context.Context, m *member) error {
	if _, err := p.fleet.addNode(ctx, fmt.Sprintf("n%d", len(p.fleet.allCreated))); err != nil {
		return err
	}
	if err := p.fleet.drainNode(ctx, m, redundancyTimeout); err != nil {
		return err
	}
	p.fleet.removeNode(m)
	return errors.Join(m.stop(), m.wipe()) // free the disk space for the next node
}
