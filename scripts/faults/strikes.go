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
func (p *pressure) upgrade(ctx context.Context, _ *member) error {
	for _, m := range p.fleet.all() {
		if err := m.stop(); err != nil {
			return err
		}
		m.binary = ""
		if err := m.start(ctx); err != nil {
			return err
		}
		if err := p.fleet.whole(ctx, wholeLimit); err != nil {
			return err
		}
	}
	return nil
}

// A burstFault is a fault used by the bytes command. The fault has ended when inject returns.
type strike struct {
	name string
	play func(context.Context, *member) error
}

// selectedFaults returns the faults selected by --only.
func (p *pressure) all() (asked []strike) {
	for _, s := range []strike{
		{"rolling", p.rollingRestart},
		{"reset", p.reset},
		{"kill", func(ctx context.Context, m *member) error { m.kill(); return m.start(ctx) }},
		{"pause", p.halt},
		{"cut off", p.isolate},
		{"wipe", func(ctx context.Context, m *member) error { return errors.Join(m.stop(), m.wipe(), m.start(ctx)) }},
		{"drain", p.exchange},
	} {
		if p.only == "" || containsAny(s.name, strings.Split(p.only, ",")) {
			asked = append(asked, s)
		}
	}
	return asked
}

const (
	// resetDuration is how long connections are reset. It is long enough for idle connections to
	// send a packet.
	resetFor = 1500 * time.Millisecond
	// maxPauseDuration is the longest time for which a node is paused. It is chosen so that some
	// requests time out and others do not.
	haltFor = 6 * time.Second
)

// rollingRestart restarts every storage node except the one that receives most requests, which
// breaks all of that node's open streams.
func (p *pressure) rollingRestart(ctx context.Context, _ *member) error {
	for _, m := range p.fleet.members {
		if m == p.through {
			continue
		}
		if err := errors.Join(m.stop(), m.start(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// resetConnections resets all connections between nodes without stopping the nodes.
func (p *pressure) reset(ctx context.Context, _ *member) error {
	if err := p.fleet.each(func(m *member) error { m.tell(load.Cut); return p.fleet.net.Reset(ctx, m.host, peerPort) }); err != nil {
		return err
	}
	if err := pauseFor(ctx, resetFor); err != nil {
		return err
	}
	return errors.Join(p.fleet.heal(ctx), p.fleet.each(func(m *member) error { return m.ready(ctx) }))
}

// pauseNode suspends a node for a random duration.
func (p *pressure) halt(ctx context.Context, m *member) error {
	m.pause()
	err := pauseFor(ctx, time.Duration(p.rand.Int64N(int64(haltFor))))
	m.resume()
	return errors.Join(err, m.ready(ctx))
}

// isolateNode temporarily drops all traffic between a node and its peers.
func (p *pressure) isolate(ctx context.Context, m *member) error {
	if err := p.fleet.cut(ctx, m, true, true); err != nil {
		return err
	}
	err := pauseFor(ctx, haltFor/2)
	return errors.Join(err, p.fleet.heal(ctx), m.ready(ctx))
}

// replaceNode adds a new node and drains m.
func (p *pressure) exchange(ctx context.Context, m *member) error {
	if _, err := p.fleet.join(ctx, fmt.Sprintf("n%d", len(p.fleet.ever))); err != nil {
		return err
	}
	if err := p.fleet.drain(ctx, m, wholeLimit); err != nil {
		return err
	}
	p.fleet.remove(m)
	return errors.Join(m.stop(), m.wipe()) // free the disk space for the next node
}
