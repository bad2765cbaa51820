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

// shortScenarios returns the scenarios that CI runs.
func (s *scene) shortScenarios() []scenario {
	m := s.fleet.members
	return []scenario{
		s.kill(m[0]), s.freeze(m[1]), s.partition(m[2], "mute"), s.partition(m[3], "deaf"), s.damaged(m[0]),
		s.linear(3), s.announced(4), s.slow(), s.added(fmt.Sprintf("n%d", len(m)+1)), s.blackout(m[1]),
	}
}

// longScenarios returns the full set of node and network scenarios.
func (s *scene) longScenarios() (all []scenario) {
	members := s.fleet.members
	for _, m := range members {
		all = append(all, s.kill(m), s.freeze(m), s.partition(m, "off"), s.partition(m, "mute"), s.partition(m, "deaf"), s.wiped(m))
	}
	return append(all,
		s.gone(members[2]), s.wiped(members[1], members[len(members)-2]), s.added(fmt.Sprintf("n%d", len(members)+1)),
		s.addedAmid(fmt.Sprintf("n%d", len(members)+2), members[2]), s.damaged(members[3]), s.linear(30), s.announced(20), s.clock(members[1], members[4]), s.slow(), s.slowDisk(), s.drained(members[0]), s.rolling(), s.blackout(members[4]))
}

func (s *scene) kill(m *member) scenario {
	name := "kill " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		return s.play(ctx, name, act{strike: func(context.Context) error { m.kill(); return nil }, mend: m.start})
	}}
}

func (s *scene) freeze(m *member) scenario {
	name := "pause " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		return s.play(ctx, name, act{
			strike: func(context.Context) error { m.pause(); return nil },
			mend:   func(ctx context.Context) error { m.resume(); return m.ready(ctx) },
		})
	}}
}

// partitionScenario partitions a node from its peers. The direction "off" drops all traffic, "mute"
// drops outbound traffic, and "deaf" drops inbound traffic.
func (s *scene) partition(m *member, how string) scenario {
	name := "cut " + m.host.Name + " " + how
	return scenario{name, func(ctx context.Context) error {
		return s.play(ctx, name, act{
			strike: func(ctx context.Context) error { return s.fleet.cut(ctx, m, how != "deaf", how != "mute") },
			mend: func(ctx context.Context) error {
				if err := s.fleet.heal(ctx); err != nil {
					return err
				}
				return m.ready(ctx)
			},
		})
	}}
}

// wipeScenario deletes all data of the given nodes, which then rejoin as new nodes at the same
// addresses. If more than one node is wiped, the load is read-only, because too few drives may
// remain for writes.
func (s *scene) wiped(lost ...*member) scenario {
	name := "wipe"
	for _, m := range lost {
		name += " " + m.host.Name
	}
	return scenario{name, func(ctx context.Context) error {
		s.load.ReadOnly(len(lost) > 1)
		defer s.load.ReadOnly(false)
		return s.play(ctx, name, act{
			strike: func(context.Context) error {
				var errs []error
				for _, m := range lost {
					m.kill()
					errs = append(errs, m.wipe())
				}
				return errors.Join(errs...)
			},
			mend: func(ctx context.Context) error {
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

// driveRemovalScenario deletes a node's data while it is running. Its drives must be taken offline
// immediately, and it must shut down promptly. It then rejoins as a new node.
func (s *scene) gone(m *member) scenario {
	name := "drives gone " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		return s.play(ctx, name, act{
			strike: func(ctx context.Context) error { return errors.Join(m.wipe(), m.out(ctx)) },
			mend: func(ctx context.Context) error {
				if err := errors.Join(m.stop(), m.wipe()); err != nil {
					return err
				}
				return m.start(ctx)
			},
		})
	}}
}

// killAllScenario kills all nodes at the same time, corrupts the Raft log of one, and restarts
// them. The corrupted node's replicas must not vote, and must be rebuilt from their peers.
func (s *scene) blackout(rotten *member) scenario {
	name := "all killed"
	return scenario{name, func(ctx context.Context) error {
		return s.play(ctx, name, act{down: true, strike: func(ctx context.Context) error {
			for _, m := range s.fleet.all() {
				m.tell(load.Dead)
			}
			_ = s.fleet.each(func(m *member) error { m.kill(); return nil })
			if path, err := s.flipIn(rotten.drives[0], raftDir); err != nil {
				return err
			} else if path != "" {
				s.say("%s: flipped a bit in %s on %s", name, filepath.Base(path), rotten.host.Name)
			}
			for _, m := range s.fleet.all() {
				if err := m.launch(); err != nil {
					return err
				}
			}
			return s.fleet.each(func(m *member) error { return m.ready(ctx) })
		}})
	}}
}

// addNodeScenario adds a node and waits for the cluster to rebalance.
func (s *scene) added(name string) scenario {
	title := "add " + name
	return scenario{title, func(ctx context.Context) error {
		return s.play(ctx, title, act{strike: func(ctx context.Context) error {
			m, err := s.fleet.join(ctx, name)
			if err != nil {
				return err
			}
			return s.level(ctx, title, m)
		}})
	}}
}

// interruptedAddScenario adds a node and pauses another once replicas have started to move, so that
// new leaders must take over moves that are in progress.
func (s *scene) addedAmid(name string, other *member) scenario {
	title := "add " + name + " amid"
	return scenario{title, func(ctx context.Context) error {
		return s.play(ctx, title, act{strike: func(ctx context.Context) error {
			m, err := s.fleet.join(ctx, name)
			if err != nil {
				return err
			}
			if err := s.fleet.arriving(ctx, name); err != nil {
				return err
			}
			other.pause()
			err = pauseFor(ctx, amidFor)
			other.resume()
			if err == nil {
				err = other.ready(ctx)
			}
			if err != nil {
				return err
			}
			return s.level(ctx, title, m)
		}})
	}}
}

// interruptDuration is how long interruptedAddScenario pauses a node. It exceeds the election
// timeout.
const amidFor = 4 * time.Second

// rebalanceStableTime is how long the cluster must report nothing left to move. After a leader
// change, the new leader needs time to rediscover pending moves.
const levelFor = time.Second

// checkRebalance waits until rebalancing has finished and checks that the new node m has received
// shards.
func (s *scene) level(ctx context.Context, title string, m *member) error {
	begin := time.Now()
	status, err := s.fleet.levelled(ctx, wholeLimit, levelFor)
	if err != nil {
		s.note(title, err.Error())
		return ctx.Err()
	}
	shards := int64(0)
	for _, d := range status.Drives {
		if d.NodeName == m.host.Name {
			shards += d.Shards
		}
	}
	if shards == 0 {
		s.note(title, "the new node received no shards")
	}
	moved := status.Rebalance
	s.say("%s: rebalanced %s after the node was ready; moved %d shards and %d replicas, %.1f MB (minimum %.1f MB); the node now has %d shards",
		title, time.Since(begin).Round(100*time.Millisecond), moved.MovedShards, moved.MovedReplicas, float64(moved.MovedBytes)/1e6, float64(moved.LeastBytes)/1e6, shards)
	return nil
}

// drainScenario drains a node, removes it from the fleet and stops it.
func (s *scene) drained(m *member) scenario {
	title := "drain " + m.host.Name
	return scenario{title, func(ctx context.Context) error {
		return s.play(ctx, title, act{strike: func(ctx context.Context) error {
			if err := s.fleet.drain(ctx, m, wholeLimit); err != nil {
				s.note(title, err.Error())
				return ctx.Err()
			}
			s.fleet.remove(m)
			return m.stop()
		}})
	}}
}

// rollingRestartScenario restarts the nodes one at a time while SDK clients run with their default
// retries.
func (s *scene) rolling() scenario {
	const name = "rolling restart"
	return scenario{name, func(ctx context.Context) error {
		sdks, err := s.load.SDKs(ctx)
		if err != nil {
			return err
		}
		err = s.play(ctx, name, act{strike: func(ctx context.Context) error {
			for _, m := range s.fleet.all() {
				if err := m.stop(); err != nil {
					return err
				}
				if err := m.start(ctx); err != nil {
					return err
				}
				if err := s.fleet.whole(ctx, wholeLimit); err != nil {
					return err
				}
			}
			return nil
		}})
		report := sdks.Stop()
		fmt.Println("  " + report.String())
		if len(report.Failed) > 0 {
			s.note(name, "SDK requests failed: "+report.Failed[0])
		}
		return err
	}}
}
