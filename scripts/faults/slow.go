package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"holdfast/cluster/operations"
	"holdfast/scripts/faults/gray"
	"holdfast/scripts/faults/load"
)

const (
	// injectedDelay is the latency added to a slow node's disk I/O or to each direction of its
	// network traffic.
	injectedDelay = 300 * time.Millisecond
	// During the fault, the 99th percentile latency of reads through healthy nodes may be at most
	// maxSlowdownFactor times the baseline. Latencies up to latencyFloor are always accepted, to
	// allow for noise when all processes share two cores.
	maxSlowdownFactor, latencyFloor = 3, 100 * time.Millisecond
	// reconnectDelay is how long to wait for peers to reconnect through the proxy before adding
	// latency.
	reconnectDelay = time.Second
	// leaderTransferDelay is how long to wait before measuring reads, so that the slow node can
	// transfer leadership of its groups. Until it has done so, reads from those groups are slow.
	leaderTransferDelay = 3 * time.Second
	// measureDuration is how long read latency is measured, both before and during the fault.
	measureDuration      = 5 * time.Second
	peerPort, proxyPort  = "9001", "9901"
	slowName, slowBucket = "slow", "slow"
)

// A slowdown is a fault that makes a node slow. It holds the functions that set up, start and stop
// the fault.
type slowdown struct {
	prepare, start, stop func(context.Context) error
}

// slowNetworkScenario adds latency to the connections from peers to one node.
func (s *scenarioRunner) slowNetworkScenario() scenario {
	return s.newSlowNodeScenario(slowName, func(ctx context.Context, m *member) (*slowdown, error) {
		l, err := m.host.Listen(ctx, "tcp", ":"+proxyPort)
		if err != nil {
			return nil, err
		}
		p := &gray.Proxy{Dial: func(ctx context.Context) (net.Conn, error) {
			return m.host.Dial(ctx, "tcp", m.host.IP+":"+peerPort)
		}}
		passing, end := context.WithCancel(ctx)
		go func() { _ = p.Serve(passing, l) }()
		return &slowdown{
			prepare: func(ctx context.Context) error {
				if err := s.fleet.net.Redirect(ctx, m.host, peerPort, proxyPort); err != nil {
					return err
				}
				return sleep(ctx, reconnectDelay)
			},
			start: func(context.Context) error { p.SetDelay(injectedDelay); return nil },
			stop: func(ctx context.Context) error {
				end()
				return s.fleet.net.ClearRules(ctx, m.host)
			},
		}, nil
	})
}

// slowDiskScenario adds latency to one node's disk reads, writes and syncs.
func (s *scenarioRunner) slowDiskScenario() scenario {
	return s.newSlowNodeScenario("slow disk", func(ctx context.Context, m *member) (*slowdown, error) {
		if err := probeStrace(ctx); err != nil {
			s.skip("slow disk", err.Error())
			return nil, nil
		}
		d := syscallFault{calls: "pread64,preadv,preadv2,pwrite64,pwritev,pwritev2,fsync,fdatasync", result: fmt.Sprintf("delay_exit=%d", injectedDelay.Microseconds())}
		h := &slowdown{prepare: func(context.Context) error { return nil }}
		h.start = func(ctx context.Context) error {
			detach, err := m.injectSyscallFault(ctx, d, os.DevNull, nil)
			h.stop = func(context.Context) error { return detach() }
			return err
		}
		return h, nil
	})
}

// newSlowNodeScenario returns a scenario that slows down the node that leads the most groups. Reads
// through the other nodes must not be affected.
func (s *scenarioRunner) newSlowNodeScenario(name string, newSlowdown func(context.Context, *member) (*slowdown, error)) scenario {
	return scenario{name, func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		m, led, err := s.fleet.busiestLeader(ctx)
		if err != nil {
			return err
		}
		h, err := newSlowdown(ctx, m)
		if h == nil {
			return err
		}
		name := name + " " + m.host.Name
		var before, meanwhile load.Latency
		left := 0
		err = s.runScenario(ctx, name, faultPlan{
			inject: func(ctx context.Context) error {
				if err := h.prepare(ctx); err != nil {
					return err
				}
				others := s.fleet.fronts.AllExcept(m.front)
				first, err := load.NewLatencyProbe(ctx, others, slowBucket, name+" before", s.rand)
				if err != nil {
					return err
				}
				second, err := load.NewLatencyProbe(ctx, others, slowBucket, name+" meanwhile", s.rand)
				if err != nil {
					return err
				}
				if before, err = first.Measure(ctx, measureDuration); err != nil {
					return err
				}
				if err := h.start(ctx); err != nil {
					return err
				}
				if err := sleep(ctx, leaderTransferDelay); err != nil {
					return err
				}
				now, err := s.fleet.status(ctx)
				if err != nil {
					return err
				}
				left = countGroupsLedByNode(now, m)
				meanwhile, err = second.Measure(ctx, measureDuration)
				return err
			},
			restore: func(ctx context.Context) error { return h.stop(ctx) },
		})
		if err != nil {
			return err
		}
		s.logf("%s: the node led %d groups before the fault and %d after %s; read latency through other nodes was %s before and %s during the fault", name, led, left, leaderTransferDelay, before, meanwhile)
		if meanwhile.P99 > max(maxSlowdownFactor*before.P99, latencyFloor) {
			s.recordMissedLimit(name, "read latency was %s before and %s during the fault", before, meanwhile)
		}
		return nil
	}}
}

// busiestLeader returns the node that leads the most metadata groups, and how many groups it leads.
func (f *fleet) busiestLeader(ctx context.Context) (leader *member, groups int, err error) {
	s, err := f.status(ctx)
	if err != nil {
		return nil, 0, err
	}
	for _, m := range f.members {
		if led := countGroupsLedByNode(s, m); led > groups {
			leader, groups = m, led
		}
	}
	if leader == nil {
		return nil, 0, errors.New("no node leads a group")
	}
	return leader, groups, nil
}

// countGroupsLedByNode returns the number of metadata groups whose leader is on the node m.
func countGroupsLedByNode(status *operations.Status, m *member) int {
	i := slices.IndexFunc(status.Nodes, func(n operations.NodeStatus) bool { return n.Name == m.host.Name })
	if i < 0 {
		return 0
	}
	return status.Nodes[i].Leads
}
