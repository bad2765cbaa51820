package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// diskScenarios returns the scenarios that need a separate file system per drive: power cuts, full
// disks, hung disks and I/O errors.
func (s *scenarioRunner) diskScenarios() []scenario {
	m := s.fleet.members
	all := append(s.powerCutScenarios(len(m)), s.fullDiskScenario(m[1]), s.fullDiskRestartScenario(m[2]), s.hungDiskScenario(m[3]))
	if !s.short {
		all = append(all, s.permanentHangScenario(m[4%len(m)]))
	}
	for n, d := range syscallFaults {
		if s.short && !d.short {
			continue
		}
		all = append(all, s.syscallFaultScenario(d, m[(n+3)%len(m)]))
	}
	return all
}

// skip records that this machine cannot run a scenario. If CI_MUST_RUN=1 is set, a skipped scenario
// fails the run.
func (s *scenarioRunner) skip(name, reason string) {
	s.page.Skip(name, reason)
}

// refillInterval is how often fillDisks fills any space that has become free.
const refillInterval = 50 * time.Millisecond

// fillDisks keeps the node's file systems full until the returned function is called to release the
// space.
func (m *member) fillDisks(ctx context.Context) (free func() error, err error) {
	each := func(do func(i int) error) error {
		var errs []error
		for i := range m.disks {
			errs = append(errs, do(i))
		}
		return errors.Join(errs...)
	}
	take := func() error { return each(func(i int) error { return m.disks[i].Fill() }) }
	if err := take(); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	stopped := make(chan error, 1)
	go func() {
		for {
			if sleep(ctx, refillInterval) != nil {
				stopped <- nil
				return
			}
			if err := take(); err != nil {
				stopped <- err
				return
			}
		}
	}()
	return func() error {
		stop()
		return errors.Join(<-stopped, each(func(i int) error { return m.disks[i].Free() }))
	}, nil
}

// fullDiskScenario fills a node's file systems completely under load and then frees the space. The
// process must survive, and its drives must return to service automatically.
func (s *scenarioRunner) fullDiskScenario(m *member) scenario {
	name := "full " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		if len(m.disks) == 0 {
			s.skip(name, "requires --disks, which gives each drive its own file system")
			return nil
		}
		var free func() error
		process := m.done
		return s.runScenario(ctx, name, faultPlan{
			inject: func(ctx context.Context) (err error) {
				free, err = m.fillDisks(ctx)
				return err
			},
			restore: func(ctx context.Context) error {
				if err := free(); err != nil {
					return err
				}
				if m.done != process || !m.isRunning() {
					return fmt.Errorf("%s exited while its file system was full (%s):\n%s", m.host.Name, m.cmd.ProcessState, tailFile(m.logPath(), 3000))
				}
				return m.waitDrivesInService(ctx)
			},
		})
	}}
}

// fullDiskRestartScenario restarts a node gracefully while its file systems are full.
func (s *scenarioRunner) fullDiskRestartScenario(m *member) scenario {
	name := "full start " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		if len(m.disks) == 0 {
			s.skip(name, "requires --disks, which gives each drive its own file system")
			return nil
		}
		var free func() error
		return s.runScenario(ctx, name, faultPlan{
			inject: func(ctx context.Context) (err error) {
				if free, err = m.fillDisks(ctx); err != nil {
					return err
				}
				if err := m.stop(); err != nil {
					return err
				}
				return m.launch()
			},
			restore: func(ctx context.Context) error {
				if !m.isRunning() {
					return fmt.Errorf("%s exited during startup on a full file system (%s):\n%s", m.host.Name, m.cmd.ProcessState, tailFile(m.logPath(), 3000))
				}
				if err := free(); err != nil {
					return err
				}
				if err := m.waitReady(ctx); err != nil {
					return err
				}
				return m.waitDrivesInService(ctx)
			},
		})
	}}
}

// maxHungDiskLatency is the latency limit for an operation while a disk is hung. It allows time for
// the Raft leaders whose replicas are on that disk to detect the hang.
const maxHungDiskLatency = 8 * time.Second

// hungDiskScenario freezes a node's disks temporarily under load.
func (s *scenarioRunner) hungDiskScenario(m *member) scenario {
	return s.newHangScenario("disk hangs "+m.host.Name, m, faultPlan{maxLatency: maxHungDiskLatency})
}

// permanentHangScenario freezes a node's disks until the cluster has rebuilt their contents
// elsewhere. Rebuilding requires a spare node, so the scenario adds a node unless the cluster has
// already grown.
func (s *scenarioRunner) permanentHangScenario(m *member) scenario {
	hangs := s.newHangScenario("disk hangs for good "+m.host.Name, m, faultPlan{maxLatency: maxHungDiskLatency, inject: func(ctx context.Context) error {
		return s.fleet.waitDrivesRetired(ctx, m, s.repairAfter+redundancyTimeout)
	}})
	return scenario{hangs.name, func(ctx context.Context) error {
		if len(m.disks) > 0 && len(s.fleet.members) == s.nodes {
			if _, err := s.fleet.addNode(ctx, fmt.Sprintf("n%d", s.nodes+1)); err != nil {
				return err
			}
		}
		return hangs.run(ctx)
	}}
}

func (s *scenarioRunner) newHangScenario(name string, m *member, plan faultPlan) scenario {
	thaw := func() (err error) {
		for _, d := range m.disks {
			err = errors.Join(err, d.Thaw())
		}
		return err
	}
	return scenario{name, func(ctx context.Context) error {
		if len(m.disks) == 0 {
			s.skip(name, "requires --disks, which gives each drive its own file system")
			return nil
		}
		hung := false
		defer func() {
			if hung {
				_ = thaw() // a process blocked on a frozen disk cannot be killed
			}
		}()
		last := plan.inject
		plan.inject = func(ctx context.Context) error {
			hung = true
			for _, d := range m.disks {
				if err := d.Freeze(); err != nil {
					return err
				}
			}
			if last == nil {
				return nil
			}
			return last(ctx)
		}
		plan.restore = func(ctx context.Context) error {
			hung = false
			if err := thaw(); err != nil {
				return err
			}
			return m.waitDrivesInService(ctx)
		}
		return s.runScenario(ctx, name, plan)
	}}
}

// waitDrivesInService waits until all of the node's drives have returned to service automatically.
func (m *member) waitDrivesInService(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		out, err := m.unavailableDrive(ctx)
		if err == nil && out == "" {
			return nil
		}
		if sleep(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("%s: drive still out of service after %s (drive: %s): %w", m.host.Name, startTimeout, out, err)
		}
	}
}

// unavailableDrive returns a description of the node's first out-of-service drive, including the
// reason. It returns "" if all drives are in service.
func (m *member) unavailableDrive(ctx context.Context) (string, error) {
	status, err := m.fleet.status(ctx)
	if err != nil {
		return "", err
	}
	for _, path := range m.drives {
		found := false
		for i := range status.Drives {
			d := &status.Drives[i]
			if d.NodeName != m.host.Name || d.Path != path || d.Removed {
				continue
			}
			if found = d.Alive && !d.Out && !d.ReadOnly; !found {
				return fmt.Sprintf("%s: alive=%v offline=%v read-only=%v: %s", path, d.Alive, d.Out, d.ReadOnly, d.Reason), nil
			}
		}
		if !found {
			return path + " is missing from the cluster status", nil
		}
	}
	return "", nil
}
