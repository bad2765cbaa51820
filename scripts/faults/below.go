package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// diskScenarios returns the scenarios that need a separate file system per drive: power cuts, full
// disks, hung disks and I/O errors.
func (s *scene) diskScenarios() []scenario {
	m := s.fleet.members
	all := append(s.powerCuts(len(m)), s.full(m[1]), s.fullRestart(m[2]), s.hung(m[3]))
	if !s.short {
		all = append(all, s.hungForGood(m[4%len(m)]))
	}
	for n, d := range defects {
		if s.short && !d.short {
			continue
		}
		all = append(all, s.failing(d, m[(n+3)%len(m)]))
	}
	return all
}

// skip records that this machine cannot run a scenario. With CI_MUST_RUN=1 that fails the run.
func (s *scene) skip(name, why string) {
	s.page.Skip(name, why)
}

// refillInterval is how often fillDisks claims any space that has been freed.
const refillEvery = 50 * time.Millisecond

// fillDisks keeps the node's file systems full until the returned function is called to release the
// space.
func (m *member) fill(ctx context.Context) (free func() error, err error) {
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
			if pauseFor(ctx, refillEvery) != nil {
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
func (s *scene) full(m *member) scenario {
	name := "full " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		if len(m.disks) == 0 {
			s.skip(name, "requires --disks, which gives each drive its own file system")
			return nil
		}
		var free func() error
		process := m.done
		return s.play(ctx, name, act{
			strike: func(ctx context.Context) (err error) {
				free, err = m.fill(ctx)
				return err
			},
			mend: func(ctx context.Context) error {
				if err := free(); err != nil {
					return err
				}
				if m.done != process || !m.running() {
					return fmt.Errorf("%s exited while its file system was full (%s):\n%s", m.host.Name, m.cmd.ProcessState, tail(m.logPath(), 3000))
				}
				return m.inService(ctx)
			},
		})
	}}
}

// fullDiskRestartScenario restarts a node gracefully while its file systems are full.
func (s *scene) fullRestart(m *member) scenario {
	name := "full start " + m.host.Name
	return scenario{name, func(ctx context.Context) error {
		if len(m.disks) == 0 {
			s.skip(name, "requires --disks, which gives each drive its own file system")
			return nil
		}
		var free func() error
		return s.play(ctx, name, act{
			strike: func(ctx context.Context) (err error) {
				if free, err = m.fill(ctx); err != nil {
					return err
				}
				if err := m.stop(); err != nil {
					return err
				}
				return m.launch()
			},
			mend: func(ctx context.Context) error {
				if !m.running() {
					return fmt.Errorf("%s exited during startup on a full file system (%s):\n%s", m.host.Name, m.cmd.ProcessState, tail(m.logPath(), 3000))
				}
				if err := free(); err != nil {
					return err
				}
				if err := m.ready(ctx); err != nil {
					return err
				}
				return m.inService(ctx)
			},
		})
	}}
}

// maxHungDiskLatency is the latency limit for an operation while a disk is hung. It allows time for
// the leaders on that disk to detect the hang.
const hungPause = 8 * time.Second

// hungDiskScenario freezes a node's disks temporarily under load.
func (s *scene) hung(m *member) scenario {
	return s.hanging("disk hangs "+m.host.Name, m, act{pause: hungPause})
}

// permanentHangScenario freezes a node's disks until the cluster has rebuilt their contents
// elsewhere. It adds a node if necessary, because this needs one more node than the erasure scheme
// does.
func (s *scene) hungForGood(m *member) scenario {
	hangs := s.hanging("disk hangs for good "+m.host.Name, m, act{pause: hungPause, strike: func(ctx context.Context) error {
		return s.fleet.without(ctx, m, s.repairAfter+wholeLimit)
	}})
	return scenario{hangs.name, func(ctx context.Context) error {
		if len(m.disks) > 0 && len(s.fleet.members) == s.nodes {
			if _, err := s.fleet.join(ctx, fmt.Sprintf("n%d", s.nodes+1)); err != nil {
				return err
			}
		}
		return hangs.run(ctx)
	}}
}

func (s *scene) hanging(name string, m *member, a act) scenario {
	goOn := func() (err error) {
		for _, d := range m.disks {
			err = errors.Join(err, d.GoOn())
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
				_ = goOn() // a process blocked on a frozen disk cannot be killed
			}
		}()
		last := a.strike
		a.strike = func(ctx context.Context) error {
			hung = true
			for _, d := range m.disks {
				if err := d.Hang(); err != nil {
					return err
				}
			}
			if last == nil {
				return nil
			}
			return last(ctx)
		}
		a.mend = func(ctx context.Context) error {
			hung = false
			if err := goOn(); err != nil {
				return err
			}
			return m.inService(ctx)
		}
		return s.play(ctx, name, a)
	}}
}

// waitDrivesInService waits until all of the node's drives have returned to service automatically.
func (m *member) inService(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		out, err := m.away(ctx)
		if err == nil && out == "" {
			return nil
		}
		if pauseFor(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("%s: a drive is still out of service after %s: %s (%w)", m.host.Name, startTimeout, out, err)
		}
	}
}

// unavailableDrive describes the first drive of the node that is out of service, including the
// reason. It returns "" if all drives are in service.
func (m *member) away(ctx context.Context) (string, error) {
	status, err := m.f.status(ctx)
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
