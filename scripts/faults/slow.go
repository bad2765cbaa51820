package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"holdfast/cluster/operate"
	"holdfast/scripts/faults/gray"
	"holdfast/scripts/faults/load"
)

const (
	// injectedDelay is the latency added to a slow node's traffic, in each direction, or to its
	// disk I/O.
	slowBy = 300 * time.Millisecond
	// The 99th percentile read latency through the healthy nodes may rise to maxSlowdownFactor
	// times its baseline or to latencyFloor, whichever is higher. The floor allows for noise when
	// everything shares two cores.
	slowLimit, slowFloor = 3, 100 * time.Millisecond
	// reconnectDelay is the time that peers get to reconnect through the proxy before it starts
	// adding latency.
	settleFor = time.Second
	// leaderTransferDelay is the time that the slow node gets to transfer its leaderships before
	// reads are measured. Until then, reads from its groups are slow.
	handOver = 3 * time.Second
	// measureDuration is how long read latency is measured, both before and during the fault.
	readFor              = 5 * time.Second
	peerPort, grayPort   = "9001", "9901"
	slowName, slowBucket = "slow", "slow"
)

// A slowdown holds the functions that set up, start and stop a fault that makes a node slow.
type hindrance struct {
	prepare, slow, end func(context.Context) error
}

// slowNetworkScenario adds latency to the connections from peers to one node.
func (s *scene) slow() scenario {
	return s.beside(slowName, func(ctx context.Context, m *member) (*hindrance, error) {
		l, err := m.host.Listen(ctx, "tcp", ":"+grayPort)
		if err != nil {
			return nil, err
		}
		p := &gray.Proxy{Dial: func(ctx context.Context) (net.Conn, error) {
			return m.host.Dial(ctx, "tcp", m.host.IP+":"+peerPort)
		}}
		passing, end := context.WithCancel(ctx)
		go func() { _ = p.Serve(passing, l) }()
		return &hindrance{
			prepare: func(ctx context.Context) error {
				if err := s.fleet.net.Redirect(ctx, m.host, peerPort, grayPort); err != nil {
					return err
				}
				return pauseFor(ctx, settleFor)
			},
			slow: func(context.Context) error { p.Slow(slowBy); return nil },
			end: func(ctx context.Context) error {
				end()
				return s.fleet.net.Direct(ctx, m.host)
			},
		}, nil
	})
}

// slowDiskScenario adds latency to one node's disk reads, writes and syncs.
func (s *scene) slowDisk() scenario {
	return s.beside("slow disk", func(ctx context.Context, m *member) (*hindrance, error) {
		if err := injects(ctx); err != nil {
			s.skip("slow disk", err.Error())
			return nil, nil
		}
		d := defect{calls: "pread64,preadv,preadv2,pwrite64,pwritev,pwritev2,fsync,fdatasync", answer: fmt.Sprintf("delay_exit=%d", slowBy.Microseconds())}
		h := &hindrance{prepare: func(context.Context) error { return nil }}
		h.slow = func(ctx context.Context) error {
			detach, err := m.inject(ctx, d)
			h.end = func(context.Context) error { return detach() }
			return err
		}
		return h, nil
	})
}

// newSlowNodeScenario returns a scenario that slows down the node that leads the most groups. Reads
// through the other nodes must not be affected.
func (s *scene) beside(name string, hinder func(context.Context, *member) (*hindrance, error)) scenario {
	return scenario{name, func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		m, led, err := s.fleet.leading(ctx)
		if err != nil {
			return err
		}
		h, err := hinder(ctx, m)
		if h == nil {
			return err
		}
		name := name + " " + m.host.Name
		var before, meanwhile load.Pace
		left := 0
		err = s.play(ctx, name, act{
			strike: func(ctx context.Context) error {
				if err := h.prepare(ctx); err != nil {
					return err
				}
				others := s.fleet.fronts.Without(m.front)
				first, err := load.NewReads(ctx, others, slowBucket, name+" before", s.rand)
				if err != nil {
					return err
				}
				second, err := load.NewReads(ctx, others, slowBucket, name+" meanwhile", s.rand)
				if err != nil {
					return err
				}
				if before, err = first.Measure(ctx, readFor); err != nil {
					return err
				}
				if err := h.slow(ctx); err != nil {
					return err
				}
				if err := pauseFor(ctx, handOver); err != nil {
					return err
				}
				now, err := s.fleet.status(ctx)
				if err != nil {
					return err
				}
				left = leads(now, m)
				meanwhile, err = second.Measure(ctx, readFor)
				return err
			},
			mend: func(ctx context.Context) error { return h.end(ctx) },
		})
		if err != nil {
			return err
		}
		s.say("%s: the node led %d groups, and %d after %s; read latency through other nodes was %s before and %s during the fault", name, led, left, handOver, before, meanwhile)
		if meanwhile.P99 > max(slowLimit*before.P99, slowFloor) {
			s.missed(name, "read latency was %s before and %s during the fault", before, meanwhile)
		}
		return nil
	}}
}

// busiestLeader returns the node that leads the most metadata groups, and the number of those
// groups.
func (f *fleet) leading(ctx context.Context) (most *member, n int, err error) {
	s, err := f.status(ctx)
	if err != nil {
		return nil, 0, err
	}
	for _, m := range f.members {
		if led := leads(s, m); led > n {
			most, n = m, led
		}
	}
	if most == nil {
		return nil, 0, errors.New("no node leads a group")
	}
	return most, n, nil
}

// countLedGroups returns the number of metadata groups that a node leads.
func leads(s *operate.Status, m *member) int {
	i := slices.IndexFunc(s.Nodes, func(n operate.NodeStatus) bool { return n.Name == m.host.Name })
	if i < 0 {
		return 0
	}
	return s.Nodes[i].Leads
}
