package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"holdfast/scripts/faults/load"
)

// A scenario is one named step of a cluster test.
type scenario struct {
	name string
	run  func(context.Context) error
}

// shortScenarios returns the scenarios that --short selects.
func (s *scenarioRunner) shortScenarios() []scenario {
	m := s.fleet.members
	return []scenario{
		s.killScenario(m[0]), s.pauseScenario(m[1]), s.partitionScenario(m[2], "mute"), s.partitionScenario(m[3], "deaf"), s.corruptionScenario(m[0]),
		s.linearizabilityScenario(3), s.eventScenario(4), s.slowNetworkScenario(), s.addNodeScenario(fmt.Sprintf("n%d", len(m)+1)), s.killAllScenario(m[1]),
	}
}

// longScenarios returns the full set of node and network scenarios.
func (s *scenarioRunner) longScenarios() (scenarios []scenario) {
	members := s.fleet.members
	for _, m := range members {
		scenarios = append(scenarios, s.killScenario(m), s.pauseScenario(m), s.partitionScenario(m, "off"), s.partitionScenario(m, "mute"), s.partitionScenario(m, "deaf"), s.wipeScenario(m))
	}
	return append(scenarios,
		s.driveRemovalScenario(members[2]), s.wipeScenario(members[1], members[len(members)-2]), s.addNodeScenario(fmt.Sprintf("n%d", len(members)+1)),
		s.interruptedAddScenario(fmt.Sprintf("n%d", len(members)+2), members[2]), s.corruptionScenario(members[3]), s.linearizabilityScenario(30), s.eventScenario(20), s.clockScenario(members[1], members[4]), s.slowNetworkScenario(), s.slowDiskScenario(), s.drainScenario(members[0]), s.rollingRestartScenario(), s.killAllScenario(members[4]))
}

func (s *scenarioRunner) killScenario(m *member) scenario {
	name := "kill " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		return s.runScenario(ctx, name, faultPlan{inject: func(context.Context) error { m.kill(); return nil }, restore: m.start})
	}}
}

func (s *scenarioRunner) pauseScenario(m *member) scenario {
	name := "pause " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		return s.runScenario(ctx, name, faultPlan{
			inject:  func(context.Context) error { m.pause(); return nil },
			restore: func(ctx context.Context) error { m.resume(); return m.waitReady(ctx) },
		})
	}}
}

// partitionScenario partitions a node from its peers. The direction "off" drops all traffic, "mute"
// drops outbound traffic, and "deaf" drops inbound traffic.
func (s *scenarioRunner) partitionScenario(m *member, direction string) scenario {
	name := "cut " + m.host.Name + " " + direction
	return scenario{name, func(ctx context.Context) error {
		return s.runScenario(ctx, name, faultPlan{
			inject: func(ctx context.Context) error {
				return s.fleet.partitionNode(ctx, m, direction != "deaf", direction != "mute")
			},
			restore: func(ctx context.Context) error {
				if err := s.fleet.healPartitions(ctx); err != nil {
					return err
				}
				return m.waitReady(ctx)
			},
		})
	}}
}

// wipeScenario deletes all data of the given nodes, which then rejoin as new nodes at the same
// addresses. If more than one node is wiped, the load is read-only, because too few drives may
// remain for writes.
func (s *scenarioRunner) wipeScenario(lost ...*member) scenario {
	name := "wipe"
	for _, m := range lost {
		name += " " + m.host.Name
	}
	return scenario{name, func(ctx context.Context) error {
		s.load.SetReadOnly(len(lost) > 1)
		defer s.load.SetReadOnly(false)
		return s.runScenario(ctx, name, faultPlan{
			inject: func(context.Context) error {
				var errs []error
				for _, m := range lost {
					m.kill()
					errs = append(errs, m.wipe())
				}
				return errors.Join(errs...)
			},
			restore: func(ctx context.Context) error {
				for _, m := range lost {
					if err := m.start(ctx); err != nil {
						return err
					}
				}
				return nil
			},
		})
	}}
}

// driveRemovalScenario deletes the data of a running node. The node must take its drives offline
// immediately and must still shut down promptly. After a restart, it rejoins as a new node.
func (s *scenarioRunner) driveRemovalScenario(m *member) scenario {
	name := "drives gone " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		return s.runScenario(ctx, name, faultPlan{
			inject: func(ctx context.Context) error { return errors.Join(m.wipe(), m.waitDriveOffline(ctx)) },
			restore: func(ctx context.Context) error {
				if err := errors.Join(m.stop(), m.wipe()); err != nil {
					return err
				}
				return m.start(ctx)
			},
		})
	}}
}

// killAllScenario kills all nodes at the same time, corrupts the Raft log of one node, and restarts
// them all. The replicas on the corrupted node must not vote, and must be rebuilt from their peers.
func (s *scenarioRunner) killAllScenario(corrupted *member) scenario {
	name := "all killed"
	return scenario{name, func(ctx context.Context) error {
		return s.runScenario(ctx, name, faultPlan{outage: true, inject: func(ctx context.Context) error {
			for _, m := range s.fleet.allNodes() {
				m.setCondition(load.Unresponsive)
			}
			_ = s.fleet.forEachNode(func(m *member) error { m.kill(); return nil })
			if path, err := s.flipMetadataBit(corrupted.drives[0], raftDir); err != nil {
				return err
			} else if path != "" {
				s.logf("%s: flipped a bit in %s on %s", name, filepath.Base(path), corrupted.host.Name)
			}
			for _, m := range s.fleet.allNodes() {
				if err := m.launch(); err != nil {
					return err
				}
			}
			return s.fleet.forEachNode(func(m *member) error { return m.waitReady(ctx) })
		}})
	}}
}

// addNodeScenario adds a node and waits for the cluster to rebalance.
func (s *scenarioRunner) addNodeScenario(nodeName string) scenario {
	title := "add " + nodeName
	return scenario{title, func(ctx context.Context) error {
		return s.runScenario(ctx, title, faultPlan{inject: func(ctx context.Context) error {
			m, err := s.fleet.addNode(ctx, nodeName)
			if err != nil {
				return err
			}
			return s.checkRebalance(ctx, title, m)
		}})
	}}
}

// interruptedAddScenario adds a node, waits until replicas have started moving to it, and then
// pauses a different node. This forces new leaders to take over moves that are in progress.
func (s *scenarioRunner) interruptedAddScenario(nodeName string, nodeToPause *member) scenario {
	title := "add " + nodeName + " amid"
	return scenario{title, func(ctx context.Context) error {
		return s.runScenario(ctx, title, faultPlan{inject: func(ctx context.Context) error {
			m, err := s.fleet.addNode(ctx, nodeName)
			if err != nil {
				return err
			}
			if err := s.fleet.waitFirstReplica(ctx, nodeName); err != nil {
				return err
			}
			nodeToPause.pause()
			err = sleep(ctx, interruptDuration)
			nodeToPause.resume()
			if err == nil {
				err = nodeToPause.waitReady(ctx)
			}
			if err != nil {
				return err
			}
			return s.checkRebalance(ctx, title, m)
		}})
	}}
}

// interruptDuration is how long interruptedAddScenario pauses a node. It exceeds the election
// timeout.
const interruptDuration = 4 * time.Second

// rebalanceStableTime is how long the cluster must report no pending moves before rebalancing is
// considered finished. A new leader takes time to rediscover pending moves, so a single report is
// not enough.
const rebalanceStableTime = time.Second

// checkRebalance waits until rebalancing has finished and checks that the new node m has received
// shards.
func (s *scenarioRunner) checkRebalance(ctx context.Context, title string, m *member) error {
	begin := time.Now()
	status, err := s.fleet.waitRebalanced(ctx, redundancyTimeout, rebalanceStableTime)
	if err != nil {
		s.recordFailure(title, err.Error())
		return ctx.Err()
	}
	shards := int64(0)
	for _, d := range status.Drives {
		if d.NodeName == m.host.Name {
			shards += d.Shards
		}
	}
	if shards == 0 {
		s.recordFailure(title, "the new node received no shards")
	}
	moved := status.Rebalance
	s.logf("%s: rebalancing finished %s after the node was ready; moved %d shards and %d replicas, %.1f MB (minimum %.1f MB); the node now has %d shards",
		title, time.Since(begin).Round(100*time.Millisecond), moved.MovedShards, moved.MovedReplicas, float64(moved.MovedBytes)/1e6, float64(moved.LeastBytes)/1e6, shards)
	return nil
}

// drainScenario drains a node, removes it from the fleet and stops it.
func (s *scenarioRunner) drainScenario(m *member) scenario {
	title := "drain " + m.host.Name
	return scenario{title, func(ctx context.Context) error {
		return s.runScenario(ctx, title, faultPlan{inject: func(ctx context.Context) error {
			if err := s.fleet.drainNode(ctx, m, redundancyTimeout); err != nil {
				s.recordFailure(title, err.Error())
				return ctx.Err()
			}
			s.fleet.removeNode(m)
			return m.stop()
		}})
	}}
}

// rollingRestartScenario restarts the nodes one at a time while SDK clients run with their default
// retries.
func (s *scenarioRunner) rollingRestartScenario() scenario {
	const name = "rolling restart"
	return scenario{name, func(ctx context.Context) error {
		sdks, err := s.load.StartSDKClients(ctx)
		if err != nil {
			return err
		}
		err = s.runScenario(ctx, name, faultPlan{inject: func(ctx context.Context) error {
			for _, m := range s.fleet.allNodes() {
				if err := m.stop(); err != nil {
					return err
				}
				if err := m.start(ctx); err != nil {
					return err
				}
				if err := s.fleet.waitFullRedundancy(ctx, redundancyTimeout); err != nil {
					return err
				}
			}
			return nil
		}})
		report := sdks.Stop()
		fmt.Println("  " + report.String())
		if len(report.Failed) > 0 {
			s.recordFailure(name, "SDK requests failed: "+report.Failed[0])
		}
		return err
	}}
}
